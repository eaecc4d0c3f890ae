package import DecreePaxos

/// Chooses the nodes for shards that have only a replica count in the cluster file. The same file gives the same result on every node.
package struct ReplicaPlacement {
    private let nodes: [NodeDescription]
    private var replicaCounts: [NodeID: Int] = [:]

    package init(_ nodes: [NodeDescription]) { self.nodes = nodes }

    /// Adds replicas whose nodes are already decided to the per-node counts, so that later choices balance the load.
    package mutating func countReplicas(_ nodes: [NodeID]) {
        for node in nodes { replicaCounts[node, default: 0] += 1 }
    }

    /// Chooses `count` nodes, and returns them in ascending order. `leader` and `witnesses` are always included. For the rest, datacenters
    /// without a replica of the shard come first, then the nodes in `kept` (which must have been passed to `countReplicas`), then the node
    /// with the fewest replicas.
    package mutating func choose(_ count: Int, leader: NodeID?, witnesses: [NodeID] = [], keeping kept: [NodeID] = []) -> [NodeID] {
        for node in kept { replicaCounts[node, default: 0] -= 1 }
        var chosen = nodes.filter { $0.id == leader || witnesses.contains($0.id) }
        while chosen.count < count {
            let rest = nodes.filter { node in !chosen.contains { $0.id == node.id } }
            func rank(_ node: NodeDescription) -> (Int, Int, Int, NodeID) {
                (chosen.count { $0.datacenter == node.datacenter }, kept.contains(node.id) ? 0 : 1, replicaCounts[node.id] ?? 0, node.id)
            }
            guard let next = rest.min(by: { rank($0) < rank($1) }) else { break }
            chosen.append(next)
        }
        let ids = chosen.map(\.id).sorted()
        countReplicas(ids)
        return ids
    }
}
