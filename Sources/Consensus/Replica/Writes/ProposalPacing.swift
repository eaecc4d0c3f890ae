package import DecreePaxos

/// Decides when a leader proposes the commands that have gathered. If a quorum is near, the leader has one batch in flight at a time: a
/// sync is so short there that batches would otherwise be small, and each batch costs every replica an event loop iteration, a commit and a message,
/// whatever it holds. If the quorum is far away, a command would wait for another batch's round trip. Batches then follow one another as
/// fast as the leader's own ledger takes them.
package struct ProposalPacing: Hashable {
    /// If the round trip to a quorum is shorter than this, a batch waits for the one before.
    package static let nearMax = TimeSpan.milliseconds(3)
    /// The most commands in such a batch. More would save next to nothing, and would delay the messages of other shards.
    package static let batchMax = 512
    /// Each peer's shortest recent round trip. What made the others longer was queueing, not distance.
    private var roundTrips: [RoundTrip] = []

    private struct RoundTrip: Hashable {
        let node: NodeID
        var shortest: TimeSpan
        var samples = 0
    }

    /// After this many samples the shortest round trip is measured again, so that a peer that has moved away is noticed.
    private static let samplesMax = 200

    package init() {}

    /// To the nearest peer. A quorum is at least as far.
    var shortestRoundTrip: TimeSpan { roundTrips.lazy.map(\.shortest).min() ?? .zero }

    /// The part of a round trip that the distance to this peer does not explain.
    package func queueingTime(in span: TimeSpan, to node: NodeID) -> TimeSpan {
        span - (roundTrips.first { $0.node == node }?.shortest ?? span)
    }

    package mutating func recordRoundTrip(_ span: TimeSpan, to node: NodeID) {
        guard let index = roundTrips.firstIndex(where: { $0.node == node }) else {
            return roundTrips.append(RoundTrip(node: node, shortest: span))
        }
        if span < roundTrips[index].shortest || roundTrips[index].samples >= Self.samplesMax {
            roundTrips[index] = RoundTrip(node: node, shortest: span)
        }
        roundTrips[index].samples += 1
    }

    /// Whether at least `count` of these peers are near. All of them have answered recently.
    package func areNear(_ peers: [NodeID], atLeast count: Int) -> Bool {
        roundTrips.count { $0.shortest < Self.nearMax && peers.contains($0.node) } >= count
    }
}
