import DecreePaxos
import DecreeSharding

/// One node's view of which nodes in the cluster can serve clients.
struct SentinelClusterView: Hashable, Sendable {
    let clusterName: String
    let ownNode: NodeDescription
    /// All nodes of the cluster, including this one, in the order of the cluster's configuration file.
    let nodes: [NodeDescription]
    let reachablePeers: Set<NodeID>
    /// The nodes that are fit to serve clients. This includes nodes that this one can't reach itself, if a peer reports them as fit.
    let servingNodes: Set<NodeID>
    /// Whether this node may give a client host a new primary. That requires current health reports from a majority of the nodes.
    let canReassignPrimaries: Bool
    /// Whether this process has just started, and so may not know yet which primaries the client hosts were assigned.
    let isOwnNodeStarting: Bool
    let isOwnNodeStopping: Bool
    /// The nodes that are most likely to form a majority on the other side of a network partition, best guess first. Clients are sent to
    /// them while this node knows of no healthy node. Empty at all other times.
    let likelyMajorityNodes: [NodeDescription]

    var canOwnNodeServeClients: Bool { servingNodes.contains(ownNode.id) }
    var isCutOffFromServingNodes: Bool { servingNodes.isEmpty && !isOwnNodeStarting }
    var redirectsClientsToOtherNodes: Bool { !isOwnNodeStarting && primary(for: nil) != ownNode }

    func node(_ id: NodeID) -> NodeDescription? { nodes.first { $0.id == id } }

    /// Returns the node to name as the primary to a client host with this assignment. A host without one gets this node, if it is fit to
    /// serve.
    func primary(for assignment: PrimaryAssignment?) -> NodeDescription {
        if let assignment, let node = node(assignment.primaryNode) {
            if servingNodes.isEmpty ? likelyMajorityNodes.contains(node) : canReassignPrimaries || servingNodes.contains(node.id) {
                return node
            }
        }
        return nearestServingNode(to: assignment?.preferredNode ?? ownNode.id) ?? likelyMajorityNodes.first ?? ownNode
    }

    /// Returns the healthy node nearest to `home`: that node itself, else one in its datacenter, else any. The choice is deterministic, so
    /// all nodes that agree on `servingNodes` pick the same one.
    func nearestServingNode(to home: NodeID) -> NodeDescription? {
        nodes.sortedNearestFirst(from: node(home)).first { servingNodes.contains($0.id) }
    }
}

extension [NodeDescription] {
    /// Returns the nodes ordered by distance from the node `home`: that node, then the rest of its datacenter, then all others.
    func sortedNearestFirst(from home: NodeDescription?) -> [NodeDescription] {
        let near = filter { $0.datacenter == home?.datacenter }
        let far = filter { $0.datacenter != home?.datacenter }
        return near.filter { $0 == home } + near.filter { $0 != home } + far
    }
}
