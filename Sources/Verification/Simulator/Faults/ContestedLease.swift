import DecreePaxos
import DecreeVirtualWorld

/// A sequence of faults around one leader's lease. Random faults hardly ever bring a candidate and a restarted granter together within one
/// lease.
/// 1. The leader is cut off until another replica becomes a candidate.
/// 2. The leader is connected again, and the candidate is cut off.
/// 3. Each replica that grants the leader a lease again is restarted, and so loses its volatile state.
/// 4. The candidate is connected to those replicas again.
struct ContestedLease {

    let ordinal: Int
    let leader: NodeID
    /// All links between the leader and the other nodes.
    let links: [Link]
    var candidate: NodeID?
    var grantersToRestart: [NodeID] = []
}

extension FaultSchedule {
    func contest(_ leader: SimulatedNode, shard ordinal: Int) {
        guard contested == nil else { return }
        let links = Link.between(leader.id, simulation.nodes.map(\.id))
        contested = ContestedLease(ordinal: ordinal, leader: leader.id, links: links)
        simulation.network.cut(links, .everything)
        later(700...1_000) { [self] in
            guard let contest = contested, contest.leader == leader.id else { return }
            contested = nil
            if contest.candidate == nil { simulation.network.join(contest.links, .everything) }
        }
    }

    func advanceContest(_ message: Message, by node: SimulatedNode, shard ordinal: Int) {
        guard var contest = contested, contest.ordinal == ordinal, node.id != contest.leader else { return }
        switch message {
        case .prepare where contest.candidate == nil:
            contest.candidate = node.id
            contest.grantersToRestart = simulation.nodes.map(\.id).filter { $0 != node.id && $0 != contest.leader }
            let lasting = Link.between(node.id, [contest.leader])
            let grantersLink = Link.between(node.id, contest.grantersToRestart)
            simulation.network.join(contest.links.filter { !lasting.contains($0) }, .everything)
            simulation.network.cut(grantersLink, .everything)
            later(60...90) { [self] in simulation.network.join(grantersLink, .everything) }
            later(500...600) { [self] in simulation.network.join(lasting, .everything) }
            contested = contest
        case .heartbeatReply(let message) where message.ballot.node == contest.leader && contest.grantersToRestart.contains(node.id):
            contested?.grantersToRestart.removeAll { $0 == node.id }
            restart(node)
        default: break
        }
    }

    /// Stops the node within a millisecond, and starts it again up to 60 ms later.
    func restart(_ node: SimulatedNode) {
        let process = node.process?.number
        simulation.after(simulation.faultRandom.span(0...1_000)) { [self] in
            guard !isOver, node.process?.number == process else { return }
            stop(node, for: 1...60)
        }
    }
}
