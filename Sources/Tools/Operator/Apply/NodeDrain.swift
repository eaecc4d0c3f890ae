package import ClusterFile
import Paxos
package import Sharding

/// `decree balance --drain`: gives each replica of some nodes another node, and leaves all other replicas where they are.
package struct NodeDrain {
    private let cluster: ClusterDescription
    private let leaving: [NodeID]

    package init(_ names: [String], of cluster: ClusterDescription) throws(ExitFailure) {
        if let unknown = names.first(where: { cluster.node(named: $0) == nil }) {
            throw .configuration("there is no node '\(unknown)': the nodes are \(NameList.text(cluster.nodes.map(\.name)))")
        }
        guard Set(names).count < cluster.nodes.count else { throw .configuration("no node would be left: add one first") }
        (self.cluster, leaving) = (cluster, names.compactMap { cluster.node(named: $0)?.id })
    }

    package func edit(_ rows: inout ClusterRows) {
        func list(_ ids: [NodeID]) -> String { "[\(ids.compactMap { cluster.node($0)?.name }.joined(separator: ", "))]" }
        var placement: ReplicaPlacement = ReplicaPlacement(cluster.nodes.filter { !leaving.contains($0.id) })
        for shard in cluster.shards { placement.note(cluster.nodes(of: shard)) }
        // The line of a removed shard stays in the file, and must not name a node that is gone.
        for shard in cluster.shards + cluster.removedShards where cluster.nodes(of: shard).contains(where: leaving.contains) {
            let present: [NodeID] = cluster.nodes(of: shard)
            let kept: [NodeID] = present.filter { !leaving.contains($0) }
            let next: [NodeID] = placement.choose(present.count, leader: nil, witnesses: kept, keeping: kept)
            // A new replica takes the role of one that leaves.
            let new: [NodeID] = next.filter { !kept.contains($0) }
            let witnesses: [NodeID] = shard.witnesses.filter(kept.contains) + new.prefix(shard.witnesses.count(where: leaving.contains))
            let losesLeader: Bool = shard.preferredLeader.map(leaving.contains) ?? false
            rows.change(
                shard: shard.name, dropping: ["replicas", "witnesses"] + (losesLeader ? ["leader"] : []),
                adding: ["nodes: \(list(next))"] + (witnesses.isEmpty ? [] : ["witnesses: \(list(witnesses))"]))
        }
    }
}
