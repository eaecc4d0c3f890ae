import DecreePaxos
import DecreeSharding

/// Which nodes can serve clients, as one node sees it.
struct SentinelView: Hashable, Sendable {
    let cluster: String
    let own: NodeDescription
    /// In the order of the cluster file, with `own`.
    let nodes: [NodeDescription]
    let reached: Set<NodeID>
    /// Those that ran an earlier release when they were last reached. They name themselves to every host.
    let olderPeers: Set<NodeID>
    /// Includes the nodes that only a peer reaches.
    let serving: Set<NodeID>
    /// The node has the reports of a majority, so it may give a host another primary.
    let decides: Bool
    /// The process is new, and may not know yet which primaries the hosts have.
    let isStarting: Bool
    let isStopping: Bool
    /// Where the majority may be, if this node knows of no node that serves. The first is the best guess.
    let guesses: [NodeDescription]

    var serves: Bool { serving.contains(own.id) }
    var isCutOff: Bool { serving.isEmpty && !isStarting }
    var sendsClientsAway: Bool { !isStarting && primary(for: nil) != own }

    func node(_ id: NodeID) -> NodeDescription? { nodes.first { $0.id == id } }

    /// The node to name to a host. One without an assignment gets the node that it asks, if that serves.
    func primary(for assignment: PrimaryAssignment?) -> NodeDescription {
        if let assignment, let node = node(assignment.node) {
            if serving.isEmpty ? guesses.contains(node) : decides || serving.contains(node.id) { return node }
        }
        return servingNode(near: assignment?.home ?? own.id) ?? guesses.first ?? own
    }

    /// All nodes with the same `serving` make the same choice.
    func servingNode(near home: NodeID) -> NodeDescription? { nodes.ordered(near: node(home)).first { serving.contains($0.id) } }
}

extension [NodeDescription] {
    /// `home` comes first, and then the rest of its datacenter.
    func ordered(near home: NodeDescription?) -> [NodeDescription] {
        let near: [NodeDescription] = filter { $0.datacenter == home?.datacenter }
        let far: [NodeDescription] = filter { $0.datacenter != home?.datacenter }
        return near.filter { $0 == home } + near.filter { $0 != home } + far
    }
}
