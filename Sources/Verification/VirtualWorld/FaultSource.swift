package import DecreePaxos

/// The part of a simulation that injects faults. Network faults are the same in all kinds of simulation.
package protocol FaultSource: AnyObject {
    var network: VirtualNetwork { get }
    var random: SeededRandom { get set }

    /// Runs `body` after a random number of milliseconds, unless all faults have ended by then.
    func later(_ range: ClosedRange<Int64>, _ body: @escaping () -> Void)
}

extension FaultSource {
    /// Injects a network fault. `kind` is one of `FaultKind.ofLinks`.
    package func strikeNetwork(_ kind: FaultKind, _ node: NodeID, _ other: NodeID) {
        let there = Link(from: node, to: other)
        let back = there.reversed
        let away = network.nodes.filter { $0 != node }.map { Link(from: node, to: $0) }
        let towards = away.map(\.reversed)
        switch kind {
        case .isolation:
            cut(away + towards)
            network.breakConnections(of: node, drained: false)
        case .partition: cut(linksBetweenTwoSides())
        case .mute: cut(away)
        case .deaf: cut(towards)
        case .oneWayCut: cut([there])
        case .partialCut: cut([there, back])
        case .flappingLink: flap([there, back], cuts: 2 + random.below(12))
        case .datagramCut: cut(random.pick([[there], [back], [there, back]]), .datagrams, for: 50...6_000)
        case .connectionCut: cut(random.pick([away, towards, [there], [there, back]]), .connections, for: 50...6_000)
        case .slowLink:
            network.detours[there] = random.pick([20_000, 100_000, 400_000])
            later(50...1_500) { [network] in network.detours[there] = nil }
        case .brokenConnection: network.breakConnection(there, drained: random.isTrue(perMille: 500))
        default: network.lossPerMille = random.pick([0, 20, 300])
        }
    }

    package func cut(_ links: [Link], _ traffic: VirtualNetwork.Traffic = .everything, for time: ClosedRange<Int64> = 50...1_500) {
        network.cut(links, traffic)
        later(time) { [self] in network.join(links, traffic) }
    }

    private func flap(_ links: [Link], cuts: Int) {
        guard cuts > 0 else { return }
        network.cut(links, .everything)
        later(5...500) { [self] in
            network.join(links, .everything)
            later(1...200) { [self] in flap(links, cuts: cuts - 1) }
        }
    }

    /// All links between two sides of the cluster. One side is a majority.
    private func linksBetweenTwoSides() -> [Link] {
        var majority = network.nodes
        var minority: [NodeID] = []
        while minority.count < (network.nodes.count - 1) / 2 {
            minority.append(majority.remove(at: random.below(majority.count)))
        }
        return minority.flatMap { Link.between($0, majority) }
    }
}
