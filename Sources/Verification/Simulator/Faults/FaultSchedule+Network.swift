import Paxos

extension FaultSchedule {

    func strikeNetwork(_ kind: FaultKind, _ node: SimulatedNode, _ other: SimulatedNode) {
        let network = simulation.network
        let others = simulation.nodes.map(\.id).filter { $0 != node.id }
        let there = Link(from: node.id, to: other.id)
        let back = there.reversed
        let away = others.map { Link(from: node.id, to: $0) }
        let towards = away.map(\.reversed)
        switch kind {
        case .isolation:
            cut(away + towards)
            network.breakConnections(of: node.id, drained: false)
        case .partition: cut(linksBetweenTwoSides())
        case .mute: cut(away)
        case .deaf: cut(towards)
        case .oneWayCut: cut([there])
        case .partialCut: cut([there, back])
        case .flappingLink: flap([there, back], cuts: 2 + simulation.faultRandom.below(12))
        case .datagramCut: cut(simulation.faultRandom.pick([[there], [back], [there, back]]), .datagrams, for: 50...6_000)
        case .connectionCut: cut(simulation.faultRandom.pick([away, towards, [there], [there, back]]), .connections, for: 50...6_000)
        case .slowLink:
            network.setSlow(simulation.faultRandom.pick([20_000, 100_000, 400_000]), there)
            later(50...1_500) { network.setSlow(nil, there) }
        case .brokenConnection: network.breakConnection(there, drained: simulation.faultRandom.isTrue(perMille: 500))
        case .lostReplies: loseReplies(of: node)
        default: network.lossPerMille = simulation.faultRandom.pick([0, 20, 300])
        }
    }

    /// The other nodes get no outcomes from this one. Their own tables would tell them, so those stall until the commands are sent again.
    private func loseReplies(of leader: SimulatedNode) {
        let others = simulation.nodes.filter { $0 !== leader }
        cut(others.map { Link(from: leader.id, to: $0.id) }, .outcomes, for: 300...900)
        for node in others { node.tableDelay = 1_100_000...1_500_000 }
        later(300...900) { for node in others { node.tableDelay = SimulatedNode.usualTableDelay } }
    }

    func cut(_ links: [Link], _ traffic: SimulatedNetwork.Traffic = .everything, for time: ClosedRange<Int64> = 50...1_500) {
        simulation.network.cut(links, traffic)
        later(time) { [self] in simulation.network.join(links, traffic) }
    }

    private func flap(_ links: [Link], cuts: Int) {
        guard cuts > 0 else { return }
        simulation.network.cut(links, .everything)
        later(5...500) { [self] in
            simulation.network.join(links, .everything)
            later(1...200) { [self] in flap(links, cuts: cuts - 1) }
        }
    }

    /// All links between two sides of the cluster. One side is a majority.
    private func linksBetweenTwoSides() -> [Link] {
        var majority = simulation.nodes.map(\.id)
        var minority: [NodeID] = []
        while minority.count < (simulation.nodes.count - 1) / 2 {
            minority.append(majority.remove(at: simulation.faultRandom.below(majority.count)))
        }
        return minority.flatMap { Link.between($0, majority) }
    }
}
