import DecreeSharding
import DecreeVirtualWorld

/// A partition that lasts until `end`. It affects datagrams, connections or both, in one direction or both, around a minority of the nodes
/// or on one link.
struct LastingCut {
    private let traffic: VirtualNetwork.Traffic
    private let links: [Link]
    /// Nodes that need not answer while the partition lasts.
    let cutOff: [SimulatedNode]

    init(_ simulation: Simulation, _ random: inout SeededRandom) {
        let nodes = simulation.nodes
        // Mostly cut around a leader, because losing one has the most effect.
        let leader = simulation.leader(ofShard: random.below(simulation.cluster.shards.count))
        let first = random.isTrue(perMille: 700) ? nodes.firstIndex { $0 === leader } ?? 0 : random.below(nodes.count)
        let isOneLink = random.isTrue(perMille: 300)
        let count = isOneLink ? 1 : (nodes.count - 1) / 2
        let minority = (first..<first + count).map { nodes[$0 % nodes.count] }
        let others = nodes.filter { node in !minority.contains { $0 === node } }
        let far = isOneLink ? [random.pick(others)] : others
        let there = minority.flatMap { one in far.map { Link(from: one.id, to: $0.id) } }
        let back = there.map(\.reversed)
        traffic = random.pick([.everything, .datagrams, .connections, .connections])
        links = random.pick([there, back, there + back])
        // If only one link is cut, some other node still has streams with every node, and can lead unless it is a witness. In that case one
        // end of the link can't reach the leader. If only datagrams fail, everything goes by stream.
        let rest = others.filter { $0 !== far[0] }
        let hasLeaders = simulation.cluster.shards.indices.allSatisfy { ordinal in
            rest.isEmpty || rest.contains { !simulation.isWitness($0, shard: ordinal) }
        }
        cutOff = traffic == .datagrams ? [] : !isOneLink ? minority : hasLeaders ? [] : minority + far
        simulation.count("lasting cut of \(traffic)\(isOneLink ? " on one link" : "")")
        simulation.note("cut until further notice, \(traffic): \(links.map { "\($0.from) to \($0.to)" }.joined(separator: ", "))")
    }

    func begin(_ network: VirtualNetwork) { network.cut(links, traffic) }

    func end(_ network: VirtualNetwork) { network.join(links, traffic) }
}
