import Synchronization

/// Stretches the intervals between batches while many tables of a node have writes. Each of them would otherwise spend a transaction on one
/// or two rows, which costs as much as their commits in the ledger.
package final class BatchPace: Sendable {
    /// A table's wait for its next batch. It counts for as long as it exists.
    package final class Wait: Sendable {
        package let intervalCount: Int
        private let pace: BatchPace

        fileprivate init(_ pace: BatchPace) {
            self.pace = pace
            let others: Int = pace.waitCount.add(1, ordering: .relaxed).oldValue
            intervalCount = min(1 + others / BatchPace.tablesOfInterval, BatchPace.intervalsMax)
        }

        deinit { pace.waitCount.subtract(1, ordering: .relaxed) }
    }

    private static let tablesOfInterval: Int = 4
    private static let intervalsMax: Int = 20

    private let waitCount = Atomic<Int>(0)

    package init() {}

    package func beginWait() -> Wait { Wait(self) }
}
