import Synchronization

/// Makes each table wait longer between its batches of writes while many tables of the node have pending writes. Otherwise each table would
/// run an SQLite transaction for just one or two rows, which costs as much as logging those writes did.
package final class BatchWritePacer: Sendable {
    /// A token that a table holds while it waits for its next batch. The table counts as waiting until the token is deallocated.
    package final class PendingBatchToken: Sendable {
        /// The factor by which the table lengthens its usual delay between two batches of writes.
        package let batchDelayFactor: Int
        private let pacer: BatchWritePacer

        fileprivate init(_ pace: BatchWritePacer) {
            self.pacer = pace
            let others = pace.pendingBatchCount.add(1, ordering: .relaxed).oldValue
            batchDelayFactor = min(1 + others / BatchWritePacer.pendingBatchesPerDelayIncrement, BatchWritePacer.batchDelayFactorMax)
        }

        deinit { pacer.pendingBatchCount.subtract(1, ordering: .relaxed) }
    }

    private static let pendingBatchesPerDelayIncrement: Int = 4
    private static let batchDelayFactorMax: Int = 20

    private let pendingBatchCount = Atomic<Int>(0)

    package init() {}

    package func registerPendingBatch() -> PendingBatchToken { PendingBatchToken(self) }
}
