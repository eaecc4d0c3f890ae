package import Paxos

/// Which of a node's replicas may stand for election. A candidacy writes to the disks of several nodes. If those of a thousand groups began together, none
/// would get its answers in time.
package final class ElectionLimiter {
    private let candidatesMax: Int
    private var candidateCount = 0
    /// When each other node was last elected by any group.
    private var electedAt: [NodeID: Instant] = [:]

    /// A node that wins one election after the other will soon come to its next group.
    private static let nextElectionWithin = TimeSpan.milliseconds(500)
    /// It may never come, though.
    private static let waitMax = TimeSpan.milliseconds(20_000)

    /// Other nodes may still be opening their files until then.
    private var othersStartUntil = Instant.zero

    /// The target of a handover stands at once. So the leaders of this node begin their handovers one after the other.
    private var nextHandoverAt = Instant.zero
    private static let handoverInterval = TimeSpan.milliseconds(10)

    package init(candidatesMax: Int = 32) { self.candidatesMax = candidatesMax }

    /// This node has opened its files within `span`. Nodes that start together need about as long, and not much longer.
    package func started(within span: TimeSpan, at now: Instant) { othersStartUntil = now + span / 2 }

    package func elected(_ node: NodeID, at now: Instant) { electedAt[node] = now }

    /// `preferred` is the other node that ought to lead the group, which has had no leader since `since`. If this node were faster, it would have to hand
    /// over soon.
    package func mayStand(for preferred: NodeID?, since: Instant, at now: Instant) -> Bool {
        guard candidateCount < candidatesMax else { return false }
        guard let preferred, now - since < Self.waitMax else { return true }
        return now >= othersStartUntil && electedAt[preferred].map { now - $0 >= Self.nextElectionWithin } ?? true
    }

    package func mayHandOver(at now: Instant) -> Bool { now >= nextHandoverAt }

    package func handsOver(at now: Instant) { nextHandoverAt = now + Self.handoverInterval }

    package func changed(from wasCandidate: Bool, to isCandidate: Bool) {
        guard wasCandidate != isCandidate else { return }
        candidateCount += isCandidate ? 1 : -1
    }
}
