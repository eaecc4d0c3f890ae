package import DecreePaxos

/// Chooses the nodes of shards for which the cluster file says only how many replicas they have. The same file gives the same nodes everywhere.
package struct ReplicaPlacement {
    private let nodes: [NodeDescription]
    /// How many replicas each node has so far.
    private var loads: [NodeID: Int] = [:]

    package init(_ nodes: [NodeDescription]) { self.nodes = nodes }

    /// Counts replicas whose nodes are already decided.
    package mutating func note(_ nodes: [NodeID]) {
        for node in nodes { loads[node, default: 0] += 1 }
    }

    /// Takes datacenters that have no replica of the shard yet first. Among their nodes it prefers those of `kept`, which have been noted, and then
    /// the one with the fewest replicas. `leader` and `witnesses` get one in any case. Returns the nodes in ascending order.
    package mutating func choose(_ count: Int, leader: NodeID?, witnesses: [NodeID] = [], keeping kept: [NodeID] = []) -> [NodeID] {
        for node in kept { loads[node, default: 0] -= 1 }
        var chosen = nodes.filter { $0.id == leader || witnesses.contains($0.id) }
        while chosen.count < count {
            let rest = nodes.filter { node in !chosen.contains { $0.id == node.id } }
            func rank(_ node: NodeDescription) -> (Int, Int, Int, NodeID) {
                (chosen.count { $0.datacenter == node.datacenter }, kept.contains(node.id) ? 0 : 1, loads[node.id] ?? 0, node.id)
            }
            guard let next = rest.min(by: { rank($0) < rank($1) }) else { break }
            chosen.append(next)
        }
        let ids = chosen.map(\.id).sorted()
        note(ids)
        return ids
    }
}
