package import DecreePaxos

/// One direction between two nodes.
package struct Link: Hashable {
    package let from: NodeID
    package let to: NodeID

    package init(from: NodeID, to: NodeID) { (self.from, self.to) = (from, to) }

    package var reversed: Link { Link(from: to, to: from) }

    /// Both directions between one node and each of the others.
    package static func between(_ one: NodeID, _ others: [NodeID]) -> [Link] {
        others.filter { $0 != one }.flatMap { [Link(from: one, to: $0), Link(from: $0, to: one)] }
    }
}

/// The network of every simulated world. It loses, duplicates, delays and reorders datagrams. Connections keep their order until they
/// break. A message is a closure that runs when it arrives.
package final class VirtualNetwork {
    package let nodes: [NodeID]
    package var random: SeededRandom
    package var speeds = LinkSpeeds()
    /// One-way delays in microseconds.
    package var distances: [Link: Int64] = [:]
    /// The random delay, in microseconds, that each message takes on top of its link's distance.
    package var jitter: ClosedRange<Int64> = 200...3_000
    package var lossPerMille = 0
    package var doublingPerMille = 0
    /// The share of datagrams that arrive up to three seconds late.
    package var stragglingPerMille = 0
    /// Runs when all connections of a node break.
    package var didDisconnect: (NodeID) -> Void = { _ in }
    /// Bytes that were sent, and have neither arrived nor been lost yet.
    package private(set) var bytesInFlight: [Link: Int] = [:]
    /// The microseconds that a fault adds to a link's distance.
    var detours: [Link: Int64] = [:]
    private let agenda: Agenda
    /// For each kind of traffic, how many faults currently cut each link.
    private var cuts: [Traffic: [Link: Int]] = [:]
    private var connections: [Link: Connection] = [:]

    /// What a cut blocks. The network does not inspect messages, so for `outcomes` and the later cases the sender has to check `isCut`.
    package enum Traffic { case everything, datagrams, connections, outcomes, prepares, commits, entries }

    private struct Connection {
        var number: UInt64 = 0
        var lastArrival = Instant.zero
        /// Bytes in the buffers of the broken connection still arrive.
        var isDrained = false
    }

    package init(nodes: [NodeID], agenda: Agenda, random: SeededRandom) {
        self.nodes = nodes
        self.agenda = agenda
        self.random = random
    }

    /// Sends a datagram. Returns the number of copies in flight, or nil if the link is cut.
    @discardableResult
    package func sendDatagram(_ link: Link, byteCount: Int = 0, arrive: @escaping () -> Void) -> Int? {
        guard !isCut(link, .datagrams) else { return nil }
        let copies = random.isTrue(perMille: lossPerMille) ? 0 : random.isTrue(perMille: doublingPerMille) ? 2 : 1
        for _ in 0..<copies {
            var delay = delay(link) + speeds.time(byteCount, link)
            // Delays the datagram so much that many others overtake it.
            if random.isTrue(perMille: doublingPerMille) { delay = delay + random.span(jitter) * 8 }
            if stragglingPerMille > 0, random.isTrue(perMille: stragglingPerMille) { delay = delay + random.milliseconds(0...3_000) }
            carry(byteCount, .datagrams, link, until: agenda.now + delay, arrive)
        }
        return copies
    }

    package func stream(_ link: Link, byteCount: Int = 0, arrive: @escaping () -> Void) {
        guard !isCut(link, .connections) else { return }
        var connection = connections[link, default: Connection()]
        let departure = agenda.now + speeds.streamTime(byteCount, link, at: agenda.now)
        connection.lastArrival = max(connection.lastArrival, departure + delay(link))
        connections[link] = connection
        carry(byteCount, .connections, link, until: connection.lastArrival) { [unowned self] in
            if let current = connections[link], current.number == connection.number || current.isDrained { arrive() }
        }
    }

    package func cut(_ links: [Link], _ traffic: Traffic) { for link in links { cuts[traffic, default: [:]][link, default: 0] += 1 } }

    /// Removes one cut from each link. A link stays cut while another fault cuts it.
    package func join(_ links: [Link], _ traffic: Traffic) { for link in links { cuts[traffic, default: [:]][link, default: 0] -= 1 } }

    package func isCut(_ link: Link, _ traffic: Traffic) -> Bool {
        if (cuts[.everything]?[link] ?? 0) > 0 || (cuts[traffic]?[link] ?? 0) > 0 { return true }
        // A connection also needs the way back, for its receiver's acknowledgements.
        return traffic == .connections && (cuts[.everything]?[link.reversed] ?? 0) > 0
    }

    /// Slows links permanently: all of them, or those of one node.
    package func makeLinksSlow(_ bytesPerSecond: Int64, delay microseconds: Int64, _ node: NodeID? = nil) {
        for link in (node.map { [$0] } ?? nodes).flatMap({ Link.between($0, nodes) }) {
            speeds.set(bytesPerSecond, link)
            distances[link] = microseconds
        }
    }

    /// Removes all cuts and delays that faults have caused.
    package func heal() { (cuts, detours) = ([:], [:]) }

    /// Stops the loss, duplication and extra delay of datagrams.
    package func quieten() { (lossPerMille, doublingPerMille, stragglingPerMille) = (0, 0, 0) }

    /// Bytes in flight are lost unless the connection is `drained`.
    func breakConnection(_ link: Link, drained: Bool) {
        connections[link, default: Connection()].number += 1
        connections[link]?.lastArrival = .zero
        connections[link]?.isDrained = drained
        speeds.connectionBroke(link)
    }

    package func breakConnections(of node: NodeID, drained: Bool) {
        for other in nodes where other != node {
            breakConnection(Link(from: node, to: other), drained: drained)
            breakConnection(Link(from: other, to: node), drained: false)
        }
        didDisconnect(node)
    }

    private func delay(_ link: Link) -> TimeSpan {
        TimeSpan(nanoseconds: (distances[link, default: 0] + detours[link, default: 0]) * 1000) + random.span(jitter)
    }

    private func carry(_ byteCount: Int, _ traffic: Traffic, _ link: Link, until arrival: Instant, _ arrive: @escaping () -> Void) {
        bytesInFlight[link, default: 0] += byteCount
        agenda.add(at: arrival) { [unowned self] in
            bytesInFlight[link, default: 0] -= byteCount
            if !isCut(link, traffic) { arrive() }
        }
    }
}
