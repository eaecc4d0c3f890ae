package import DecreePaxos

/// Decides when a leader proposes its queued commands, from the round trips to its peers.
///
/// If the round trip to a quorum is short, the leader keeps only one batch in flight. Batches would otherwise be tiny, and each one costs
/// every replica an event loop iteration, a commit and a message. If the round trip is long, that rule would make a command wait for the
/// previous batch's round trip. So batches then follow one another as fast as the leader's own ledger commits them.
package struct ProposalPacing: Hashable {
    package static let nearbyPeerRoundTripMax = TimeSpan.milliseconds(3)
    /// The most commands in one batch while the round trip to the quorum is short. Larger batches would hardly raise throughput, and would
    /// delay the messages of other shards.
    package static let nearbyQuorumBatchSizeMax = 512
    /// Each peer's shortest recent round trip. The shortest one measures the distance, since longer ones include time in queues.
    private var roundTrips: [PeerRoundTrip] = []

    private struct PeerRoundTrip: Hashable {
        let node: NodeID
        var shortest: TimeSpan
        var sampleCount = 0
    }

    /// After this many samples, a peer's shortest round trip is forgotten and measured again, so that a lasting rise in latency is noticed.
    private static let samplesBeforeRemeasuring = 200

    package init() {}

    /// The round trip to the nearest peer, which is a lower bound for the round trip to a quorum.
    var shortestRoundTrip: TimeSpan { roundTrips.lazy.map(\.shortest).min() ?? .zero }

    /// How much of the round trip `span` was spent in queues: its excess over the shortest recent round trip to this peer.
    package func queueingDelay(inRoundTrip span: TimeSpan, to node: NodeID) -> TimeSpan {
        span - (roundTrips.first { $0.node == node }?.shortest ?? span)
    }

    package mutating func recordRoundTrip(_ span: TimeSpan, to node: NodeID) {
        guard let index = roundTrips.firstIndex(where: { $0.node == node }) else {
            return roundTrips.append(PeerRoundTrip(node: node, shortest: span))
        }
        if span < roundTrips[index].shortest || roundTrips[index].sampleCount >= Self.samplesBeforeRemeasuring {
            roundTrips[index] = PeerRoundTrip(node: node, shortest: span)
        }
        roundTrips[index].sampleCount += 1
    }

    /// Whether at least `count` of these peers have a round trip below `nearbyPeerRoundTripMax`. The caller passes only peers that have
    /// answered recently.
    package func hasNearbyPeers(_ peers: [NodeID], atLeast count: Int) -> Bool {
        roundTrips.count { $0.shortest < Self.nearbyPeerRoundTripMax && peers.contains($0.node) } >= count
    }
}
