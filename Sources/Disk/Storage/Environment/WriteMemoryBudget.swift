import Synchronization

/// Divides a node's memory limit among its replicas, for the writes that they buffer (docs/limits.md, "Memory").
///
/// Idle replicas get a share too, since each keeps its last batch of writes and its newest log entries in memory.
package final class WriteMemoryBudget: Sendable {
    /// The budget is the node's memory limit divided by this number. The divisor is large because each replica really uses about ten times
    /// its share: for two batches of writes with their lookup tables, the page caches of both files, and its log entries.
    private static let memoryLimitDivisor = 32
    private static let bytesPerReplicaMin = 128 << 10
    private static let assumedReplicaCountMin = 8

    private let bytesForAllReplicas: Int
    private let atomicReplicaCount = Atomic(1)
    private let dirtyReplicaCounter = Atomic(0)

    /// A token that a replica holds while it has changes that are not yet in its table's file. It counts in `dirtyReplicaCount` until it is
    /// deallocated.
    final class DirtyReplicaToken: Sendable {
        private let budget: WriteMemoryBudget

        init(_ budget: WriteMemoryBudget) {
            self.budget = budget
            budget.dirtyReplicaCounter.add(1, ordering: .relaxed)
        }

        deinit { budget.dirtyReplicaCounter.subtract(1, ordering: .relaxed) }
    }

    /// Creates the budget for a node's memory limit in bytes. With nil, the budget is practically unlimited.
    package init(memoryLimit: Int?) { bytesForAllReplicas = (memoryLimit ?? .max) / Self.memoryLimitDivisor }

    var replicaCount: Int { atomicReplicaCount.load(ordering: .relaxed) }

    /// The number of replicas with applied commands that are not yet written to their table's file, but at least 1.
    var dirtyReplicaCount: Int { max(dirtyReplicaCounter.load(ordering: .relaxed), 1) }

    /// One replica's share of the budget, which limits the size of its batches of writes. Every replica's share shrinks when a shard split
    /// adds a replica to the node.
    package var bytesPerReplica: Int { max(bytesForAllReplicas / replicaCount, Self.bytesPerReplicaMin) }

    /// A conservative share for one replica, for limits that are fixed once set. It assumes at least `assumedReplicaCountMin` replicas,
    /// which leaves memory for the replicas that shard splits will add.
    package var bytesPerReplicaAllowingForSplits: Int {
        min(bytesPerReplica, max(bytesForAllReplicas / Self.assumedReplicaCountMin, Self.bytesPerReplicaMin))
    }

    package func divide(amongReplicas count: Int) { atomicReplicaCount.store(max(count, 1), ordering: .relaxed) }
}
