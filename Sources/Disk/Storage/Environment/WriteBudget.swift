import Synchronization

/// Divides a node's memory limit among the writes of its replicas (docs/limits.md, "Memory").
///
/// Idle replicas count too, since each keeps its last batch and the end of its log.
package final class WriteBudget: Sendable {
    /// A replica holds about ten shares: two batches with their maps, their pages, the ledger's pages, and its log.
    private static let sharesOfLimit = 32
    private static let shareMin = 128 << 10
    private static let expectedReplicasMin = 8

    private let byteCount: Int
    private let replicas = Atomic(1)
    private let busyReplicas = Atomic(0)

    /// A replica counts as busy while it keeps one of these.
    final class BusyMark: Sendable {
        private let budget: WriteBudget

        init(_ budget: WriteBudget) {
            self.budget = budget
            budget.busyReplicas.add(1, ordering: .relaxed)
        }

        deinit { budget.busyReplicas.subtract(1, ordering: .relaxed) }
    }

    /// Without a limit, a share exceeds all other bounds.
    package init(memoryLimit: Int?) { byteCount = (memoryLimit ?? .max) / Self.sharesOfLimit }

    var replicaCount: Int { replicas.load(ordering: .relaxed) }

    /// How many replicas have commands that their tables' files lack. It is at least one.
    var busyCount: Int { max(busyReplicas.load(ordering: .relaxed), 1) }

    /// The bytes of one batch. A split makes it smaller for the open replicas too.
    package var share: Int { max(byteCount / replicaCount, Self.shareMin) }

    /// The share for a bound that is set only once. It leaves memory for the replicas that splits will add.
    package var fixedShare: Int { min(share, max(byteCount / Self.expectedReplicasMin, Self.shareMin)) }

    package func divide(among count: Int) { replicas.store(max(count, 1), ordering: .relaxed) }
}
