package import DecreePaxos

/// Limits how many of a node's replicas are candidates at once. A candidacy writes to the disks of several nodes. If a thousand groups began
/// their elections together, all of them would time out.
package final class ElectionLimiter {
    private let candidatesMax: Int
    private let awakeLeadersMax: Int
    package let candidates = SharedCount()
    /// The leaders that send heartbeats of their own.
    fileprivate let awakeLeaders = SharedCount()
    /// The groups that this node leads from their first election until they are quiescent.
    fileprivate let founders = SharedCount()
    /// The replicas whose ledgers lack their chosen index.
    let owingLedgers = SharedCount()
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

    package init(candidatesMax: Int = 32, awakeLeadersMax: Int = 64) {
        self.candidatesMax = candidatesMax
        self.awakeLeadersMax = awakeLeadersMax
    }

    /// This node has opened its files within `span`. Nodes that start together need about as long, and not much longer.
    package func started(within span: TimeSpan, at now: Instant) { othersStartUntil = now + span / 2 }

    package func elected(_ node: NodeID, at now: Instant) { electedAt[node] = now }

    /// The group has had no leader since `since`, and prefers the peer `preferred`. If this node won, it would soon have to hand over.
    package func mayStand(for preferred: NodeID?, since: Instant, at now: Instant) -> Bool {
        guard candidates.value < candidatesMax else { return false }
        guard let preferred, now - since < Self.waitMax else { return true }
        return now >= othersStartUntil && electedAt[preferred].map { now - $0 >= Self.nextElectionWithin } ?? true
    }

    /// A new group has work to do after its election. If that of hundreds piled up, heartbeats would come late, and elections be repeated.
    /// Candidates alone keep no new group back, since they may belong to groups without a majority.
    fileprivate var hasCapacityForNewGroup: Bool { founders.value == 0 || founders.value + candidates.value < Self.foundingMax }

    /// The heartbeats of so many groups take a good part of a processor. A node that has backed off has less of one.
    func isCrowded(backoff: Int64) -> Bool { awakeLeaders.value * Int(backoff) > awakeLeadersMax }

    package func mayHandOver(at now: Instant) -> Bool { now >= nextHandoverAt }

    /// A starving node runs in short bursts. So it may begin the handovers that it has missed in between, as many as a peer has candidates.
    package func handsOver(at now: Instant, backoff: Int64 = 1, isStarving: Bool = false) {
        let interval = Self.handoverInterval * backoff
        let missedMax = isStarving ? interval * Int64(candidatesMax - 1) : .zero
        nextHandoverAt = max(min(nextHandoverAt, now), now - missedMax) + interval
    }
}

/// One replica's use of its node's `ElectionLimiter`.
struct ElectionGate {
    private struct Places {
        var candidate: SharedCount.Place?
        var awakeLeader: SharedCount.Place?
        var owingLedger: SharedCount.Place?
        /// A group that has writes never becomes quiescent, so its founding has a deadline.
        var founder: (place: SharedCount.Place, endsAt: Instant)?
    }

    let limiter: ElectionLimiter
    /// When the group last had a leader, or this replica started.
    private var lastLedAt: Instant
    private var places = Places()

    private static let foundingTimeMax: TimeSpan = .milliseconds(1000)

    init(_ limiter: ElectionLimiter, at now: Instant) {
        self.limiter = limiter
        lastLedAt = now
    }

    func mayStand(_ status: GroupStatus, preferredPeer: NodeID?, at now: Instant) -> Bool {
        guard status.leads == nil else { return limiter.mayHandOver(at: now) }
        return (status.chosenUpTo > .none || limiter.hasCapacityForNewGroup)
            && limiter.mayStand(for: preferredPeer, since: lastLedAt, at: now)
    }

    mutating func changed(from old: GroupStatus, to new: GroupStatus, _ clocks: any TimingPort) {
        limiter.candidates.update(&places.candidate, isCounted: new.isCandidate)
        limiter.awakeLeaders.update(&places.awakeLeader, isCounted: new.leads != nil && !new.isQuiescent)
        limiter.owingLedgers.update(&places.owingLedger, isCounted: new.owesChosenIndex)
        if let end = places.founder?.endsAt, new.leads == nil || new.isQuiescent || clocks.now >= end { places.founder = nil }
        if old.leads == nil, new.leads != nil, old.chosenUpTo == .none {
            places.founder = (limiter.founders.takePlace(), clocks.now + Self.foundingTimeMax)
        }
        guard let leader = new.leader else { return }
        lastLedAt = clocks.now
        if leader != old.leader { limiter.elected(leader, at: lastLedAt) }
    }

    /// Completions may keep a closed replica in memory for a while.
    mutating func close() { places = Places() }
}
