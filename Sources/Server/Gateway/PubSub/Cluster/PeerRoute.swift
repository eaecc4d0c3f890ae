import DecreePaxos
import NIOCore

/// Chooses how Pub/Sub packets get to one peer: directly, or relayed by a third node. Timeouts count timer ticks instead of elapsed time,
/// so that a pause of this process does not make a working route look dead.
struct PeerRoute {
    /// Whether this node has direct stream connections to and from the peer.
    private(set) var hasStreams: Bool = false
    /// The node that relays packets to the peer. Nil while the direct link is used.
    private(set) var relay: NodeID?
    /// The number of timer ticks since the last packet from the peer, whether direct or relayed.
    private var silentTicks: Int = 0
    /// The number of timer ticks since the peer last answered a probe (a request for an acknowledgement) over the current route.
    private var unansweredTicks: Int = PeerRoute.ticksBeforeRouteSearch
    private var relayCandidateIndex: Int = 0

    static let tickInterval: TimeAmount = .milliseconds(200)
    private static let ticksBeforeRouteSearch: Int = 5
    private static let silentTicksMax: Int = 10
    private static let relaysPerProbeMax: Int = 3

    var isReachable: Bool { hasStreams || silentTicks < Self.silentTicksMax }
    /// Whether to ask the peer for an acknowledgement at this timer tick. A reachable peer is asked at every tick, and an unreachable one
    /// less often.
    var shouldProbeAtThisTick: Bool { isReachable || silentTicks.isMultiple(of: Self.ticksBeforeRouteSearch) }
    private var isSearchingForRoute: Bool { !hasStreams && unansweredTicks >= Self.ticksBeforeRouteSearch }

    mutating func streamsChanged(to hasStreams: Bool) {
        self.hasStreams = hasStreams
        relay = nil
        // Set the counters so that a search for a relay starts immediately if the direct link is down. The transport has already waited for
        // its own timeout before it reports that.
        silentTicks = Self.ticksBeforeRouteSearch
        unansweredTicks = Self.ticksBeforeRouteSearch
    }

    mutating func tick() {
        silentTicks += 1
        unansweredTicks += 1
    }

    mutating func recordPacketReceived() { silentTicks = 0 }

    /// Records that the peer has answered a probe through the relay `node`, or directly if that is nil. If no route was working, this one
    /// becomes the current route. Returns whether the answer came over the current route.
    mutating func recordAnswer(through node: NodeID?) -> Bool {
        guard node == relay || isSearchingForRoute else { return false }
        relay = node
        unansweredTicks = 0
        return true
    }

    /// Returns the routes over which to probe the peer next, each as a relay node, or nil for the direct link. Normally that is only the
    /// current route. While none works, it is the direct link and a few of the directly connected nodes, taken in rotation.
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
