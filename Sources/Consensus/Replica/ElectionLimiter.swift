package import DecreePaxos

/// Limits how many of a node's replicas are candidates at once. A candidacy writes to the disks of several nodes. If a thousand groups began
/// their elections together, all of them would time out.
package final class ElectionLimiter {
    private let candidatesMax: Int
    private var candidateCount = 0
    /// The leaders that send heartbeats of their own.
    fileprivate var awakeLeaderCount: Int = 0
    /// The groups that this node leads from their first election until they are quiescent.
    fileprivate var foundingCount: Int = 0
    /// The replicas whose ledgers lack their chosen index.
    fileprivate(set) var owingLedgerCount: Int = 0
    /// When each other node was last elected by any group.
    private var electedAt: [NodeID: Instant] = [:]

    private static let foundingMax: Int = 16
    /// A node that wins one election after the other will soon start the election of its next group.
    private static let nextElectionWithin = TimeSpan.milliseconds(500)
    /// A group waits no longer than this for its preferred leader.
    private static let waitMax = TimeSpan.milliseconds(20_000)

    /// Other nodes may still be opening their files until then.
    private var othersStartUntil = Instant.zero

    /// The target of a handover becomes a candidate at once. So the leaders of this node begin their handovers one after the other.
    private var nextHandoverAt = Instant.zero
    private static let handoverInterval = TimeSpan.milliseconds(10)

    package init(candidatesMax: Int = 32) { self.candidatesMax = candidatesMax }

    /// This node has opened its files within `span`. Nodes that start together need about as long, and not much longer.
    package func started(within span: TimeSpan, at now: Instant) { othersStartUntil = now + span / 2 }

    package func elected(_ node: NodeID, at now: Instant) { electedAt[node] = now }

    /// The group has had no leader since `since`, and prefers the peer `preferred`. If this node won, it would soon have to hand over.
    package func mayStand(for preferred: NodeID?, since: Instant, at now: Instant) -> Bool {
        guard candidateCount < candidatesMax else { return false }
        guard let preferred, now - since < Self.waitMax else { return true }
        return now >= othersStartUntil && electedAt[preferred].map { now - $0 >= Self.nextElectionWithin } ?? true
    }

    /// A new group has work to do after its election. If that of hundreds piled up, heartbeats would come late, and elections be repeated.
    /// Candidates alone keep no new group back, since they may belong to groups without a majority.
    fileprivate var hasRoomForNewGroup: Bool { foundingCount == 0 || foundingCount + candidateCount < Self.foundingMax }

    /// The heartbeats of so many groups take a good part of a processor. Once they come late, no group becomes quiescent any more.
    package var isCrowded: Bool { awakeLeaderCount > 64 }

    package func mayHandOver(at now: Instant) -> Bool { now >= nextHandoverAt }

    package func handsOver(at now: Instant) { nextHandoverAt = now + Self.handoverInterval }

    package func changed(from wasCandidate: Bool, to isCandidate: Bool) {
        guard wasCandidate != isCandidate else { return }
        candidateCount += isCandidate ? 1 : -1
    }
}

/// One replica's use of its node's `ElectionLimiter`.
struct ElectionGate {
    let limiter: ElectionLimiter
    /// When the group last had a leader, or this replica started.
    private var lastLedAt: Instant
    /// Set while the group counts as being founded. One that has writes never becomes quiescent.
    private var foundingEndsAt: Instant?
    private var owedCount = 0

    private static let foundingTimeMax: TimeSpan = .milliseconds(1000)

    init(_ limiter: ElectionLimiter, at now: Instant) {
        self.limiter = limiter
        lastLedAt = now
    }

    func mayStand(_ status: GroupStatus, preferredPeer: NodeID?, at now: Instant) -> Bool {
        guard status.leads == nil else { return limiter.mayHandOver(at: now) }
        return (status.chosenUpTo > .none || limiter.hasRoomForNewGroup) && limiter.mayStand(for: preferredPeer, since: lastLedAt, at: now)
    }

    mutating func changed(from old: GroupStatus, to new: GroupStatus, _ clocks: any TimingPort) {
        limiter.changed(from: old.isCandidate, to: new.isCandidate)
        limiter.awakeLeaderCount += (new.leads != nil && !new.isQuiescent ? 1 : 0) - (old.leads != nil && !old.isQuiescent ? 1 : 0)
        note(owedCount: new.owesChosenIndex ? 1 : 0)
        if let end = foundingEndsAt, new.leads == nil || new.isQuiescent || clocks.now >= end { endFounding() }
        if old.leads == nil, new.leads != nil, old.chosenUpTo == .none {
            foundingEndsAt = clocks.now + Self.foundingTimeMax
            limiter.foundingCount += 1
        }
        guard let leader = new.leader else { return }
        lastLedAt = clocks.now
        if leader != old.leader { limiter.elected(leader, at: lastLedAt) }
    }

    /// `status` is the replica's last.
    mutating func remove(_ status: GroupStatus) {
        limiter.changed(from: status.isCandidate, to: false)
        if status.leads != nil, !status.isQuiescent { limiter.awakeLeaderCount -= 1 }
        endFounding()
        note(owedCount: 0)
    }

    private mutating func note(owedCount count: Int) { limiter.owingLedgerCount += count - exchange(&owedCount, with: count) }

    private mutating func endFounding() { if foundingEndsAt.take() != nil { limiter.foundingCount -= 1 } }
}
