import Synchronization

/// Divides a node's memory limit among the writes of its replicas (docs/limits.md, "Memory").
///
/// Idle replicas count too, since each keeps its last batch and the end of its log.
package final class WriteBudget: Sendable {
    /// The memory limit is divided by this number, and then among the replicas. The divisor is large because a replica holds about ten
    /// shares: two batches with their maps, their pages, the ledger's pages, and its log.
    private static let memoryLimitDivisor = 32
    private static let shareBytesMin = 128 << 10
    private static let expectedReplicasMin = 8

    private let totalShareBytes: Int
    private let replicaCounter = Atomic(1)
    private let busyReplicaCounter = Atomic(0)

    /// A token that counts its replica in `busyReplicaCount` until it is deallocated.
    final class BusyMark: Sendable {
        private let budget: WriteBudget

        init(_ budget: WriteBudget) {
            self.budget = budget
            budget.busyReplicaCounter.add(1, ordering: .relaxed)
        }

        deinit { budget.busyReplicaCounter.subtract(1, ordering: .relaxed) }
    }

    /// With no `memoryLimit`, the shares are so large that only the other limits apply.
    package init(memoryLimit: Int?) { totalShareBytes = (memoryLimit ?? .max) / Self.memoryLimitDivisor }

    var replicaCount: Int { replicaCounter.load(ordering: .relaxed) }

    /// The number of replicas with applied commands that are not yet written to their table's file, but at least 1.
    var busyReplicaCount: Int { max(busyReplicaCounter.load(ordering: .relaxed), 1) }

    /// One replica's share, which is the most bytes that its batch may have. It shrinks when a split adds a replica, also for the replicas
    /// that are already open.
    package var shareBytes: Int { max(totalShareBytes / replicaCount, Self.shareBytesMin) }

    /// The share to use for a limit that is set once and can't shrink later. It assumes at least `expectedReplicasMin` replicas, which
    /// leaves memory for those that splits will add.
    package var fixedShareBytes: Int { min(shareBytes, max(totalShareBytes / Self.expectedReplicasMin, Self.shareBytesMin)) }

    package func divide(among count: Int) { replicaCounter.store(max(count, 1), ordering: .relaxed) }
}
