package import DecreeClusterFile
import DecreePaxos
package import DecreeSharding

/// `decree balance --drain`: moves every replica on the given nodes to another node, and leaves all other replicas where they are.
package struct NodeDrain {
    private let cluster: ClusterDescription
    private let leaving: [NodeID]

    package init(_ names: [String], of cluster: ClusterDescription) throws(ExitFailure) {
        if let unknown = names.first(where: { cluster.node(named: $0) == nil }) {
            throw .configuration("there is no node '\(unknown)': the nodes are \(NameList.text(cluster.nodes.map(\.name)))")
        }
        guard cluster.nodes.contains(where: { !$0.isDrained && !names.contains($0.name) }) else {
            throw .configuration("no node would be left: add one first")
        }
        (self.cluster, leaving) = (cluster, names.compactMap { cluster.node(named: $0)?.id })
    }

    /// Moves the replicas in `rows` off the leaving nodes, and marks those nodes `drained: true`, which keeps them empty.
    package func edit(_ rows: inout ClusterRows) {
        for node in cluster.nodes where !node.isDrained && leaving.contains(node.id) {
            rows.change(node: node.name, isDrained: true)
        }
        func list(_ ids: [NodeID]) -> String { "[\(ids.compactMap { cluster.node($0)?.name }.joined(separator: ", "))]" }
        var placement = ReplicaPlacement(cluster.nodes.filter { !$0.isDrained && !leaving.contains($0.id) })
        for shard in cluster.shards { placement.countReplicas(cluster.nodes(of: shard)) }
        // Include removed shards: their lines stay in the file, and must not name a node that is gone.
        for shard in cluster.shards + cluster.removedShards where cluster.nodes(of: shard).contains(where: leaving.contains) {
            let present = cluster.nodes(of: shard)
            let kept = present.filter { !leaving.contains($0) }
            let next = placement.choose(present.count, leader: nil, witnesses: kept, keeping: kept)
            // Each new replica takes over the role (witness or full replica) of one that leaves.
            let new = next.filter { !kept.contains($0) }
            let witnesses = shard.witnesses.filter(kept.contains) + new.prefix(shard.witnesses.count(where: leaving.contains))
            let losesLeader = shard.preferredLeader.map(leaving.contains) ?? false
            // A shard that is on every node gets no `nodes:` list, so that it regains its replica when `drained` is removed.
            let staysEverywhere = Self.isOnEveryNode(shard, rows)
            rows.change(
                shard: shard.name, dropping: ["replicas", "witnesses"] + (losesLeader ? ["leader"] : []),
                adding: (staysEverywhere ? [] : ["nodes: \(list(next))"]) + (witnesses.isEmpty ? [] : ["witnesses: \(list(witnesses))"]))
        }
    }

    private static func isOnEveryNode(_ shard: ShardDescription, _ rows: ClusterRows) -> Bool {
        rows.values["settings/replicas"] == nil
            && !rows.fields(ofShard: shard.name).contains { $0.hasPrefix("nodes:") || $0.hasPrefix("replicas:") }
    }
}
