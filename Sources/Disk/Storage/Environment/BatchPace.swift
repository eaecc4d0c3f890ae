import Synchronization

/// Makes each table wait longer between its batches of writes while many tables of the node have pending writes. Otherwise each table would
/// run an SQLite transaction for just one or two rows, which costs as much as logging those writes did.
package final class BatchPace: Sendable {
    /// A token that a table holds while it waits for its next batch. The table counts as waiting until the token is deallocated.
    package final class Wait: Sendable {
        /// The factor by which the table lengthens its usual delay between two batches of writes.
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
