import Synchronization

/// Makes each table wait longer between its batches of writes while many tables of the node have writes. Otherwise each would spend a
/// transaction on one or two rows, which costs as much as committing them in the ledger.
package final class BatchPace: Sendable {
    /// A token that a table holds while it waits for its next batch. The table counts as waiting until the token is deallocated.
    package final class Wait: Sendable {
        /// How many of its usual intervals the table waits before it writes.
        package let intervalCount: Int
        private let pace: BatchPace

        fileprivate init(_ pace: BatchPace) {
            self.pace = pace
            let others: Int = pace.waitingTableCount.add(1, ordering: .relaxed).oldValue
            intervalCount = min(1 + others / BatchPace.tablesPerExtraInterval, BatchPace.intervalsMax)
        }

        deinit { pace.waitingTableCount.subtract(1, ordering: .relaxed) }
    }

    private static let tablesPerExtraInterval: Int = 4
    private static let intervalsMax: Int = 20

    private let waitingTableCount = Atomic<Int>(0)

    package init() {}

    package func beginWait() -> Wait { Wait(self) }
}
