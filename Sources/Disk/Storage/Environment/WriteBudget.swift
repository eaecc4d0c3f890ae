import Synchronization

/// Divides a node's memory limit among its replicas, for the writes that they buffer (docs/limits.md, "Memory").
///
/// Idle replicas get a share too, since each keeps its last batch of writes and its newest log entries in memory.
package final class WriteBudget: Sendable {
    /// The budget is the node's memory limit divided by this number. The divisor is large because each replica really uses about ten times
    /// its share: for two batches of writes with their lookup tables, the page caches of both files, and its log entries.
    private static let memoryLimitDivisor = 32
    private static let shareBytesMin = 128 << 10
    private static let expectedReplicasMin = 8

    private let totalShareBytes: Int
    private let replicaCounter = Atomic(1)
    private let busyReplicaCounter = Atomic(0)

    /// A token that a replica holds while it has changes that are not yet in its table's file. It counts in `dirtyReplicaCount` until it is
    /// deallocated.
    final class BusyMark: Sendable {
        private let budget: WriteBudget

        init(_ budget: WriteBudget) {
            self.budget = budget
            budget.busyReplicaCounter.add(1, ordering: .relaxed)
        }

        deinit { budget.busyReplicaCounter.subtract(1, ordering: .relaxed) }
    }

    /// Creates the budget for a node's memory limit in bytes. With nil, the budget is practically unlimited.
    package init(memoryLimit: Int?) { totalShareBytes = (memoryLimit ?? .max) / Self.memoryLimitDivisor }

    var replicaCount: Int { replicaCounter.load(ordering: .relaxed) }

    /// The number of replicas with applied commands that are not yet written to their table's file, but at least 1.
    var busyReplicaCount: Int { max(busyReplicaCounter.load(ordering: .relaxed), 1) }

    /// One replica's share of the budget, which limits the size of its batches of writes. Every replica's share shrinks when a shard split
    /// adds a replica to the node.
    package var shareBytes: Int { max(totalShareBytes / replicaCount, Self.shareBytesMin) }

    /// A smaller share for a replica, for limits that are set once and can't shrink later. It assumes at least `assumedReplicaCountMin`
    /// replicas, which leaves memory for those that shard splits will add.
    package var fixedShareBytes: Int { min(shareBytes, max(totalShareBytes / Self.expectedReplicasMin, Self.shareBytesMin)) }

    package func divide(among count: Int) { replicaCounter.store(max(count, 1), ordering: .relaxed) }
}
