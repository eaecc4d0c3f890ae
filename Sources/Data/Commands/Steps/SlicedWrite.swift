import DecreeRows

/// A write with a list of items, which has the same effect as shorter ones with a part of the items each.
protocol SlicedWrite: WriteOperation {
    associatedtype Item
    var items: [Item] { get set }
    /// What one item costs.
    var itemWork: Int { get }
    /// How many neighbouring items belong together.
    var groupCount: Int { get }
    /// The whole outcome, from those of the parts. By default numbers add up, and lists follow each other.
    func joined(_ outcomes: [Outcome]) -> Outcome
}

extension SlicedWrite {
    var groupCount: Int { 1 }

    func joined(_ outcomes: [Outcome]) -> Outcome {
        switch outcomes[0] {
        case .integer: .integer(outcomes.reduce(0) { if case .integer(let number) = $1 { $0 + number } else { $0 } })
        case .integers: .integers(outcomes.flatMap { if case .integers(let numbers) = $0 { numbers } else { [Int64?]() } })
        case .values: .values(outcomes.flatMap { if case .values(let values) = $0 { Array(values) } else { [Bytes?]() } })
        case .items: .items(outcomes.flatMap { if case .items(let items) = $0 { items } else { [Outcome]() } })
        default: outcomes[0]
        }
    }

    /// `count` items are done, with these `outcomes`.
    func proceedInSlices(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard let slice: Self = nextSlice(&progress) else { return try apply(to: &rows, in: context) }
        progress.outcomes.append(try slice.apply(to: &rows, in: context))
        return progress.count < items.count ? nil : joined(progress.outcomes)
    }

    /// For a write that does all or nothing. Phase 0 passes each slice to `check`, which may end the write with an outcome. Phase 1 applies
    /// the slices of `unconditional`.
    func proceedInSlices<Base: Rows>(
        _ progress: inout WriteProgress, on rows: inout Base, in context: OperationContext, of unconditional: Self,
        after check: (Self, inout WriteProgress, inout Base) throws -> Outcome?
    ) throws -> Outcome? {
        guard progress.phase == 0 else { return try unconditional.proceedInSlices(&progress, on: &rows, in: context) }
        guard let slice: Self = nextSlice(&progress) else { return try apply(to: &rows, in: context) }
        if progress.count == items.count {
            progress.phase = 1
            progress.count = 0
        }
        return try check(slice, &progress, &rows)
    }

    /// Nil if the step has room for the whole write.
    private func nextSlice(_ progress: inout WriteProgress) -> Self? {
        let start: Int = progress.count
        let itemCount: Int = items.count
        let count: Int = min(itemCount - start, progress.affordable(itemWork * groupCount) * groupCount)
        progress.workLeft -= count * itemWork
        guard count < itemCount else { return nil }
        var slice: Self = self
        slice.items = Array(items[start..<start + count])
        progress.count += count
        return slice
    }
}

extension WriteProgress {
    /// Adds the size of a part of a list to `numbers`. Returns whether the list still fits into an answer.
    mutating func answerFits(with part: Outcome, in context: OperationContext) -> Bool {
        let empty: Int = Outcome.items([]).byteCount
        numbers = [(numbers.first ?? UInt64(empty)) + UInt64(part.byteCount - empty)]
        return numbers[0] <= context.answerBytesMax
    }
}
