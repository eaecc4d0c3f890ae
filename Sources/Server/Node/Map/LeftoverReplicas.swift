import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding

/// Tracks the replicas that were created in an empty directory only because the cluster file was outdated.
///
/// Such replicas of a removed shard must be deleted. If all of the shard's former nodes had one, they would bootstrap the shard again.
struct LeftoverReplicas {
    private var candidates: Set<ShardID> = []

    /// Call this before the node creates its replicas. If the directory already has replicas, none is tracked: `decree apply` does that.
    init(_ configuration: NodeConfiguration) {
        guard configuration.copy == nil, (try? ReplicaPaths.all(in: configuration.directory)) == nil else { return }
        candidates = Self.assignedGroups(of: configuration)
    }

    /// The groups whose replicas should be removed now. Call this after the node has adopted the map.
    mutating func shardsToRemove(with configuration: NodeConfiguration) -> Set<ShardID> {
        guard !candidates.isEmpty else { return [] }
        candidates.subtract(Self.assignedGroups(of: configuration))
        let cluster = configuration.cluster
        // During a change, `decree apply` decides when a group can do without a replica.
        let removesUnassigned = cluster.settings.replacement == .automatic && configuration.copy?.map.change == nil
        return removesUnassigned ? candidates : candidates.intersection(cluster.removedShards.map(\.id))
    }

    mutating func recordRemoval(_ shard: ShardID) { candidates.remove(shard) }

    private static func assignedGroups(of configuration: NodeConfiguration) -> Set<ShardID> {
        let cluster = configuration.cluster
        return Set((cluster.shards + [cluster.map]).filter { cluster.nodes(of: $0).contains(configuration.node.id) }.map(\.id))
    }
}
