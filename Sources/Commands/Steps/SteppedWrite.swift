import Rows

/// A write that is only written as steps. Where it has to happen at once, its step has no limit.
protocol SteppedWrite: WriteOperation {}

extension SteppedWrite {
    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var progress = WriteProgress(room: .max)
        while true { if let outcome = try proceed(&progress, on: &rows, in: context) { return outcome } }
    }
}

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
        var (sum, all): (Int64, [Int64?]) = (0, [])
        for outcome in outcomes {
            switch outcome {
            case .integer(let number): sum += number
            case .integers(let numbers): all += numbers
            default: return outcome
            }
        }
        return all.isEmpty ? .integer(sum) : .integers(all)
    }

    /// `count` items are done, with these `outcomes`.
    func proceedInSlices(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let (start, itemCount) = (progress.count, items.count)
        let count = min(itemCount - start, progress.affordable(itemWork * groupCount) * groupCount)
        progress.room -= count * itemWork
        guard count < itemCount else { return try apply(to: &rows, in: context) }
        var slice = self
        slice.items = Array(items[start..<start + count])
        progress.outcomes.append(try slice.apply(to: &rows, in: context))
        progress.count += count
        return progress.count < itemCount ? nil : joined(progress.outcomes)
    }
}

extension WriteOperation {
    /// For a write whose cost shows only while it runs. If that is too much, nothing happens, the outcome is nil, and phase 1 begins.
    func applyIfShort(_ progress: inout WriteProgress, to rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let limit = WorkLimit(progress.room)
        defer { progress.room = limit.room }
        guard let (outcome, changes) = try staged(over: rows, limit: limit, in: context) else {
            progress.phase = 1
            return nil
        }
        try changes.commit(to: &rows, slot: context.slot)
        return outcome
    }

    private func staged(over rows: some Rows, limit: WorkLimit, in context: OperationContext) throws -> (Outcome, StagedChanges)? {
        var staged = StagedRows(over: rows, limit: limit)
        do { return (try apply(to: &staged, in: context), staged.changes) } catch is TooMuchWork { return nil }
    }
}
