import DecreePaxos
import DecreeSharding

/// Which nodes can serve clients, as one node sees it.
struct SentinelView: Hashable, Sendable {
    let clusterName: String
    let ownNode: NodeDescription
    /// All nodes of the cluster, including this one, in the order of the cluster file.
    let nodes: [NodeDescription]
    let reachedPeers: Set<NodeID>
    /// The peers that ran an earlier release when they were last reached. Such a peer names itself as the primary to every host.
    let peersOnOlderRelease: Set<NodeID>
    /// The nodes that can serve clients, including those that this node knows of only from a peer's report.
    let servingNodes: Set<NodeID>
    /// Whether this node has the reports of a majority, which it needs to give a host another primary.
    let canReassignPrimaries: Bool
    /// Whether this process has just started, and so may not know yet which primaries the hosts have.
    let isStarting: Bool
    let isStopping: Bool
    /// The nodes that may belong to the majority, best guess first. Empty unless this node knows of no node that serves.
    let guessedMajorityNodes: [NodeDescription]

    var isServing: Bool { servingNodes.contains(ownNode.id) }
    var isCutOff: Bool { servingNodes.isEmpty && !isStarting }
    var sendsClientsAway: Bool { !isStarting && primary(for: nil) != ownNode }

    func node(_ id: NodeID) -> NodeDescription? { nodes.first { $0.id == id } }

    /// Returns the node to name as the primary to a host with this assignment. A host without an assignment gets this node, if it serves.
    func primary(for assignment: PrimaryAssignment?) -> NodeDescription {
        if let assignment, let node = node(assignment.node) {
            if servingNodes.isEmpty ? guessedMajorityNodes.contains(node) : canReassignPrimaries || servingNodes.contains(node.id) {
                return node
            }
        }
        return servingNode(near: assignment?.homeNode ?? ownNode.id) ?? guessedMajorityNodes.first ?? ownNode
    }

    /// Returns the serving node nearest to `home`. The order is fixed, so all nodes that agree on `servingNodes` make the same choice.
    func servingNode(near home: NodeID) -> NodeDescription? { nodes.ordered(near: node(home)).first { servingNodes.contains($0.id) } }
}

extension [NodeDescription] {
    /// Returns the nodes ordered by nearness: `home`, then the rest of its datacenter, then all others.
    func ordered(near home: NodeDescription?) -> [NodeDescription] {
        let near: [NodeDescription] = filter { $0.datacenter == home?.datacenter }
        let far: [NodeDescription] = filter { $0.datacenter != home?.datacenter }
        return near.filter { $0 == home } + near.filter { $0 != home } + far
    }
}
