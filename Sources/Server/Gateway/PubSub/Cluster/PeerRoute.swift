import DecreePaxos
import NIOCore

/// Chooses how packets get to one peer: directly, or relayed by a third node. Timeouts count ticks instead of clock time, so that a pause
/// of this process does not make a working route look dead.
struct PeerRoute {
    /// Whether the transport has direct streams to and from the peer.
    private(set) var hasStreams: Bool = false
    /// The node that relays packets to the peer. Nil while the direct link is used.
    private(set) var relay: NodeID?
    /// The ticks since the last packet from the peer, by any route.
    private var silentTicks: Int = 0
    /// The ticks since the peer last answered a probe over the current route.
    private var unansweredTicks: Int = PeerRoute.ticksBeforeRouteSearch
    private var relayCandidateIndex: Int = 0

    static let tickInterval: TimeAmount = .milliseconds(200)
    private static let ticksBeforeRouteSearch: Int = 5
    private static let silentTicksMax: Int = 10
    private static let relaysPerProbeMax: Int = 3

    var isReachable: Bool { hasStreams || silentTicks < Self.silentTicksMax }
    /// Whether to probe the peer at this tick. A reachable peer is probed at every tick, and an unreachable one less often.
    var shouldProbeAtThisTick: Bool { isReachable || silentTicks.isMultiple(of: Self.ticksBeforeRouteSearch) }
    private var isSearchingForRoute: Bool { !hasStreams && unansweredTicks >= Self.ticksBeforeRouteSearch }

    mutating func streamsChanged(to hasStreams: Bool) {
        self.hasStreams = hasStreams
        relay = nil
        // Start at the search threshold: the transport reports a cut link only after its own timeout, so there is no need to wait again.
        silentTicks = Self.ticksBeforeRouteSearch
        unansweredTicks = Self.ticksBeforeRouteSearch
    }

    mutating func tick() {
        silentTicks += 1
        unansweredTicks += 1
    }

    mutating func recordPacketReceived() { silentTicks = 0 }

    /// Records an answer that came through the relay `node`, or directly if that is nil. During a search for a route, the first answer
    /// selects its route. Returns whether the answer came over the route that is now in use.
    mutating func recordAnswer(through node: NodeID?) -> Bool {
        guard node == relay || isSearchingForRoute else { return false }
        relay = node
        unansweredTicks = 0
        return true
    }

    /// Returns the relays through which to send the next probe, where nil is the direct link. During a search for a route, these are the
    /// direct link and the next few neighbours in rotation.
    mutating func relaysToProbe(among neighbours: [NodeID]) -> [NodeID?] {
        guard isSearchingForRoute else { return [relay] }
        var relays: [NodeID?] = [nil]
        for _ in 0..<min(neighbours.count, Self.relaysPerProbeMax) {
            relayCandidateIndex = (relayCandidateIndex + 1) % neighbours.count
            relays.append(neighbours[relayCandidateIndex])
        }
        return relays
    }
}
