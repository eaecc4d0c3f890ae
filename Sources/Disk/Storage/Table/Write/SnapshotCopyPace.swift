/// Paces the copying of a table into a snapshot, so that copying and writing batches get about equal shares of the writer's time. With only
/// one copy step between two batches, a copy would make almost no progress under load.
package struct SnapshotCopyPace {
    /// The number of pages to copy per row that a batch changes. Copying this many takes about as long as writing one row.
    private static let pagesDuePerChange: Int = 4
    private static let pagesDueMax: Int = 64 * SnapshotCopier.pagesPerStep

    private var pagesDueBeforeNextBatch: Int = 0

    package init() {}

    package mutating func recordBatch(changeCount: Int) {
        pagesDueBeforeNextBatch = min(pagesDueBeforeNextBatch + changeCount * Self.pagesDuePerChange, Self.pagesDueMax)
    }

    package mutating func recordStepReturningIsBehind() -> Bool {
        pagesDueBeforeNextBatch = max(pagesDueBeforeNextBatch - SnapshotCopier.pagesPerStep, 0)
        return pagesDueBeforeNextBatch > 0
    }
}
