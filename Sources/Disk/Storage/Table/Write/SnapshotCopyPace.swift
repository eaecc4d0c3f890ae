/// Gives the copy of a table about as much of the writer's time as the table's batches take. With one step between two batches, a copy under
/// load would hardly get on.
package struct SnapshotCopyPace {
    /// Copying so many pages takes about as long as a batch takes for one changed row.
    private static let pagesOwedPerChange: Int = 4
    private static let pagesOwedMax: Int = 64 * SnapshotCopier.pagesPerStep

    /// The pages to copy before the next batch.
    private var pagesOwed: Int = 0

    package init() {}

    package mutating func recordBatch(changeCount: Int) {
        pagesOwed = min(pagesOwed + changeCount * Self.pagesOwedPerChange, Self.pagesOwedMax)
    }

    package mutating func recordStepReturningIsBehind() -> Bool {
        pagesOwed = max(pagesOwed - SnapshotCopier.pagesPerStep, 0)
        return pagesOwed > 0
    }
}
