import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSharding

/// The replicas that an outdated cluster file has given to an empty directory.
///
/// A removed shard's replicas have to go. Otherwise they would bootstrap that shard again, once each of its nodes had lost a directory.
struct LeftoverReplicas {
    private var candidates: Set<ShardID> = []

    /// Looks at the directory as it is before the node makes its replicas. A directory that has some already keeps them for `decree apply`.
    init(_ configuration: NodeConfiguration) {
        guard configuration.copy == nil, (try? ReplicaPaths.all(in: configuration.directory)) == nil else { return }
        candidates = Self.groups(of: configuration)
    }

    /// The groups whose replicas are to go now. The node has adopted the map.
    mutating func due(with configuration: NodeConfiguration) -> Set<ShardID> {
        guard !candidates.isEmpty else { return [] }
        candidates.subtract(Self.groups(of: configuration))
        let cluster: ClusterDescription = configuration.cluster
        // During a change, `decree apply` decides when a group can do without a replica.
        let takesSpares: Bool = cluster.settings.replacement == .automatic && configuration.copy?.map.change == nil
        return takesSpares ? candidates : candidates.intersection(cluster.removedShards.map(\.id))
    }

    mutating func removed(_ shard: ShardID) { candidates.remove(shard) }

    private static func groups(of configuration: NodeConfiguration) -> Set<ShardID> {
        let cluster: ClusterDescription = configuration.cluster
        return Set((cluster.shards + [cluster.map]).filter { cluster.nodes(of: $0).contains(configuration.node.id) }.map(\.id))
    }
}
