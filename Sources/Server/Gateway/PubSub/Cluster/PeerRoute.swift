import DecreePaxos
import NIOCore

/// How packets get to one peer: directly, or through a third node. Time is counted in ticks, so a node's own pause condemns no route.
struct PeerRoute {
    /// The transport has streams with the peer in both directions.
    private(set) var hasStreams: Bool = false
    /// Nil for the direct link.
    private(set) var relay: NodeID?
    /// Since the last packet from the peer, by any route.
    private var silentTicks: Int = 0
    /// Since the last answer by the present route.
    private var unansweredTicks: Int = PeerRoute.searchTicks
    private var nextCandidate: Int = 0

    static let tickInterval: TimeAmount = .milliseconds(200)
    private static let searchTicks: Int = 5
    private static let silentTicksMax: Int = 10
    private static let candidatesMax: Int = 3

    var isReachable: Bool { hasStreams || silentTicks < Self.silentTicksMax }
    /// An unreachable peer is probed less often.
    var probesAtThisTick: Bool { isReachable || silentTicks.isMultiple(of: Self.searchTicks) }
    private var isSearching: Bool { !hasStreams && unansweredTicks >= Self.searchTicks }

    mutating func streamsChanged(to hasStreams: Bool) {
        self.hasStreams = hasStreams
        relay = nil
        // The transport has waited already.
        silentTicks = Self.searchTicks
        unansweredTicks = Self.searchTicks
    }

    mutating func tick() {
        silentTicks += 1
        unansweredTicks += 1
    }

    mutating func heard() { silentTicks = 0 }

    /// The first answer ends a search. Returns whether the answer has come by the route that is in use from now on.
    mutating func answered(through node: NodeID?) -> Bool {
        guard node == relay || isSearching else { return false }
        relay = node
        unansweredTicks = 0
        return true
    }

    /// The relays for the next probe. A search tries the direct link, and a few more of the neighbours each time.
    mutating func relaysToProbe(among neighbours: [NodeID]) -> [NodeID?] {
        guard isSearching else { return [relay] }
        var relays: [NodeID?] = [nil]
        for _ in 0..<min(neighbours.count, Self.candidatesMax) {
            nextCandidate = (nextCandidate + 1) % neighbours.count
            relays.append(neighbours[nextCandidate])
        }
        return relays
    }
}
