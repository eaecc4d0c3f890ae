import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding

/// Tracks the replicas that were created in an empty directory only because the cluster file was outdated.
///
/// A removed shard's replicas must be deleted. Otherwise they would bootstrap the shard again once each of its nodes had lost a directory.
struct LeftoverReplicas {
    private var candidates: Set<ShardID> = []

    /// Call this before the node creates its replicas. If the directory already has replicas, they are left to `decree apply`.
    init(_ configuration: NodeConfiguration) {
        guard configuration.copy == nil, (try? ReplicaPaths.all(in: configuration.directory)) == nil else { return }
        candidates = Self.groups(of: configuration)
    }

    /// The groups whose replicas should be removed now. Call this after the node has adopted the map.
    mutating func shardsToRemove(with configuration: NodeConfiguration) -> Set<ShardID> {
        guard !candidates.isEmpty else { return [] }
        candidates.subtract(Self.groups(of: configuration))
        let cluster = configuration.cluster
        // During a change, `decree apply` decides when a group can do without a replica.
        let removesUnassigned = cluster.settings.replacement == .automatic && configuration.copy?.map.change == nil
        return removesUnassigned ? candidates : candidates.intersection(cluster.removedShards.map(\.id))
    }

    mutating func removed(_ shard: ShardID) { candidates.remove(shard) }

    private static func groups(of configuration: NodeConfiguration) -> Set<ShardID> {
        let cluster = configuration.cluster
        return Set((cluster.shards + [cluster.map]).filter { cluster.nodes(of: $0).contains(configuration.node.id) }.map(\.id))
    }
}
