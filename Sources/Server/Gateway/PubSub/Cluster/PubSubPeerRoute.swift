import DecreePaxos
import NIOCore

/// Chooses how Pub/Sub packets get to one peer: directly, or relayed by a third node. Timeouts count timer ticks instead of elapsed time,
/// so that a pause of this process does not make a working route look dead.
struct PubSubPeerRoute {
    /// Whether this node has direct stream connections to and from the peer.
    private(set) var isDirectlyConnected: Bool = false
    /// The node that relays packets to the peer. Nil while the direct link is used.
    private(set) var relayNode: NodeID?
    /// The number of timer ticks since the last packet from the peer, whether direct or relayed.
    private var ticksSinceLastPacket: Int = 0
    /// The number of timer ticks since the peer last answered a probe (a request for an acknowledgement) over the current route.
    private var ticksSinceLastProbeAnswer: Int = PubSubPeerRoute.ticksBeforeRouteSearch
    private var relayCandidateIndex: Int = 0

    static let tickInterval: TimeAmount = .milliseconds(200)
    private static let ticksBeforeRouteSearch: Int = 5
    private static let silentTicksUntilUnreachable: Int = 10
    private static let concurrentRelayProbesMax: Int = 3

    var isReachable: Bool { isDirectlyConnected || ticksSinceLastPacket < Self.silentTicksUntilUnreachable }
    /// Whether to ask the peer for an acknowledgement at this timer tick. A reachable peer is asked at every tick, and an unreachable one
    /// less often.
    var shouldProbeAtThisTick: Bool { isReachable || ticksSinceLastPacket.isMultiple(of: Self.ticksBeforeRouteSearch) }
    private var isSearchingForRoute: Bool { !isDirectlyConnected && ticksSinceLastProbeAnswer >= Self.ticksBeforeRouteSearch }

    mutating func directConnectionChanged(to hasStreams: Bool) {
        self.isDirectlyConnected = hasStreams
        relayNode = nil
        // Set the counters as if the peer had timed out, so that the search for a relay starts immediately if the direct link is down. No
        // further wait is needed, since the transport reports a link as down only after a timeout of its own.
        ticksSinceLastPacket = Self.ticksBeforeRouteSearch
        ticksSinceLastProbeAnswer = Self.ticksBeforeRouteSearch
    }

    mutating func countTimerTick() {
        ticksSinceLastPacket += 1
        ticksSinceLastProbeAnswer += 1
    }

    mutating func recordPacketReceived() { ticksSinceLastPacket = 0 }

    /// Records that the peer has answered a probe through the relay `node`, or directly if that is nil. If no route was working, this one
    /// becomes the current route. Returns whether the answer came over the current route.
    mutating func acceptProbeAnswer(through node: NodeID?) -> Bool {
        guard node == relayNode || isSearchingForRoute else { return false }
        relayNode = node
        ticksSinceLastProbeAnswer = 0
        return true
    }

    /// Returns the routes over which to probe the peer next. Each is a relay node, or nil for the direct link. While the current route
    /// works, only that route is returned. Otherwise the result is the direct link and the next few of `neighbours`, in rotation.
    mutating func advanceToNextProbeRoutes(among neighbours: [NodeID]) -> [NodeID?] {
        guard isSearchingForRoute else { return [relayNode] }
        var relays: [NodeID?] = [nil]
        for _ in 0..<min(neighbours.count, Self.concurrentRelayProbesMax) {
            relayCandidateIndex = (relayCandidateIndex + 1) % neighbours.count
            relays.append(neighbours[relayCandidateIndex])
        }
        return relays
    }
}
