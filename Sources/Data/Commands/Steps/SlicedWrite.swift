import DecreeRows

/// A write on a list of items that can be split: applying it to each slice of the items in turn has the same effect.
protocol SlicedWrite: WriteOperation {
    associatedtype Item
    var items: [Item] { get set }
    var workPerItem: Int { get }
    /// The number of adjacent items that must stay in the same slice.
    var itemsPerGroup: Int { get }
    /// Combines the slices' outcomes. By default, numbers are summed and lists are concatenated.
    func combinedOutcome(_ outcomes: [Outcome]) -> Outcome
}

extension SlicedWrite {
    var itemsPerGroup: Int { 1 }

    func combinedOutcome(_ outcomes: [Outcome]) -> Outcome {
        switch outcomes[0] {
        case .integer: .integer(outcomes.reduce(0) { if case .integer(let number) = $1 { $0 + number } else { $0 } })
        case .integers: .integers(outcomes.flatMap { if case .integers(let numbers) = $0 { numbers } else { [Int64?]() } })
        case .values: .values(outcomes.flatMap { if case .values(let values) = $0 { Array(values) } else { [Bytes?]() } })
        case .items: .items(outcomes.flatMap { if case .items(let items) = $0 { items } else { [Outcome]() } })
        default: outcomes[0]
        }
    }

    /// Applies the next slice. `progress.count` is the number of items done, and `progress.outcomes` holds the slices' outcomes.
    func applyNextSlice(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard let slice: Self = nextSlice(&progress) else { return try apply(to: &rows, in: context) }
        progress.outcomes.append(try slice.apply(to: &rows, in: context))
        return progress.count < items.count ? nil : combinedOutcome(progress.outcomes)
    }

    /// Runs one step of an all-or-nothing write. Phase 0 passes each slice to `check`, which may end the write by returning an outcome.
    /// Phase 1 applies the slices of `unconditional`, the same write without its condition.
    func applyNextSlice<Base: Rows>(
        _ progress: inout WriteProgress, on rows: inout Base, in context: OperationContext, of unconditional: Self,
        after check: (Self, inout WriteProgress, inout Base) throws -> Outcome?
    ) throws -> Outcome? {
        guard progress.phase == 0 else { return try unconditional.applyNextSlice(&progress, on: &rows, in: context) }
        guard let slice: Self = nextSlice(&progress) else { return try apply(to: &rows, in: context) }
        if progress.count == items.count {
            progress.phase = 1
            progress.count = 0
        }
        return try check(slice, &progress, &rows)
    }

    /// Returns the next slice and charges its work. Returns nil if the whole write fits in this step.
    private func nextSlice(_ progress: inout WriteProgress) -> Self? {
        let start = progress.count
        let itemCount = items.count
        let count = min(itemCount - start, progress.affordableCount(workPerItem * itemsPerGroup) * itemsPerGroup)
        progress.workLeft -= count * workPerItem
        guard count < itemCount else { return nil }
        var slice = self
        slice.items = Array(items[start..<start + count])
        progress.count += count
        return slice
    }
}

extension WriteProgress {
    /// Adds the size of `part`, one slice's answer, to the total in `numbers`. Returns whether the whole answer is still within its limit.
    mutating func addToAnswerSize(with part: Outcome, in context: OperationContext) -> Bool {
        let empty = Outcome.items([]).byteCount
        numbers = [(numbers.first ?? UInt64(empty)) + UInt64(part.byteCount - empty)]
        return numbers[0] <= context.answerBytesMax
    }
}
