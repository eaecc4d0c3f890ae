package import DecreePaxos

/// Limits how many of a node's replicas are candidates at the same time. A candidacy writes to the disks of several nodes, so if a thousand
/// groups began their elections together, all of them would time out. It also spaces out handovers and the first elections of new groups.
/// The replicas of one event loop share one limiter.
package final class ElectionLimiter {
    private let candidatesMax: Int
    private let awakeLeadersMax: Int
    package let candidates = SharedCount()
    /// Counts the leaders that are not quiescent, and so send heartbeats of their own.
    fileprivate let awakeLeaders = SharedCount()
    /// Counts the new groups that this node leads, from their first election until they are quiescent.
    fileprivate let newGroupLeaders = SharedCount()
    /// Counts the replicas that still have to write their chosen index to their ledgers.
    let ledgersLackingChosenIndex = SharedCount()
    /// When each other node was last elected by any group.
    private var electedAt: [NodeID: Instant] = [:]

    private static let newGroupsMax: Int = 16
    /// A node that has won an election within this time is probably working through its groups. So a group that prefers that node waits for
    /// it.
    private static let electionSeriesGapMax = TimeSpan.milliseconds(500)
    /// A group waits no longer than this for its preferred leader.
    private static let preferredLeaderWaitMax = TimeSpan.milliseconds(20_000)

    /// Until this moment, other nodes may still be opening their files after a start. So groups wait for their preferred leaders.
    private var peerStartupEndsAt = Instant.zero

    /// The earliest moment for this node's next handover. Handovers are spaced out, since each target becomes a candidate immediately,
    /// whatever its own limit.
    private var nextHandoverAt = Instant.zero
    private static let handoverInterval = TimeSpan.milliseconds(10)

    package init(candidatesMax: Int = 32, awakeLeadersMax: Int = 64) {
        self.candidatesMax = candidatesMax
        self.awakeLeadersMax = awakeLeadersMax
    }

    /// Records that this node took `span` to open its files. Nodes that start together need about as long, so the others get half of `span`
    /// more.
    package func recordStartup(within span: TimeSpan, at now: Instant) { peerStartupEndsAt = now + span / 2 }

    package func recordElection(_ node: NodeID, at now: Instant) { electedAt[node] = now }

    /// Whether a replica may become a candidate now. Its group has had no leader since `since`. If the group prefers the peer `preferred`,
    /// that peer gets time to campaign first: if this node won, it would soon have to hand over.
    package func mayCampaign(for preferred: NodeID?, since: Instant, at now: Instant) -> Bool {
        guard candidates.value < candidatesMax else { return false }
        guard let preferred, now - since < Self.preferredLeaderWaitMax else { return true }
        return now >= peerStartupEndsAt && electedAt[preferred].map { now - $0 >= Self.electionSeriesGapMax } ?? true
    }

    /// Whether another new group may hold its first election. A new group has work to do after that, and the work of hundreds would delay
    /// heartbeats and cause new elections. Candidates count only while a new group is at work, since they may belong to groups without a
    /// majority, and never win.
    fileprivate var hasCapacityForNewGroup: Bool {
        newGroupLeaders.value == 0 || newGroupLeaders.value + candidates.value < Self.newGroupsMax
    }

    /// Whether so many leaders are awake that their heartbeats take much of a processor. The threshold is divided by `backoff`, since an
    /// overloaded node has less processor time to spare.
    func hasManyActiveLeaders(backoff: Int64) -> Bool { awakeLeaders.value * Int(backoff) > awakeLeadersMax }

    package func mayHandOver(at now: Instant) -> Bool { now >= nextHandoverAt }

    /// Records that a handover begins, and sets the moment for the next. A starving node runs only in short bursts. So it may catch up on
    /// the handovers that it has missed in between, up to as many as a peer may have candidates.
    package func recordHandover(at now: Instant, backoff: Int64 = 1, isStarving: Bool = false) {
        let interval = Self.handoverInterval * backoff
        let missedMax = isStarving ? interval * Int64(candidatesMax - 1) : .zero
        nextHandoverAt = max(min(nextHandoverAt, now), now - missedMax) + interval
    }
}

/// One replica's use of its node's `ElectionLimiter`.
struct ElectionGate {
    private struct CountTokens {
        var candidate: SharedCount.Token?
        var awakeLeader: SharedCount.Token?
        var ledgerLackingChosenIndex: SharedCount.Token?
        /// Counts the replica as the leader of a new group. This also ends at `endsAt`, since a group with steady writes never becomes
        /// quiescent.
        var newGroupLeader: (token: SharedCount.Token, endsAt: Instant)?
    }

    let limiter: ElectionLimiter
    /// When the group last had a leader, or this replica started.
    private var lastHadLeaderAt: Instant
    private var tokens = CountTokens()

    private static let newGroupPeriodMax: TimeSpan = .milliseconds(1000)

    init(_ limiter: ElectionLimiter, at now: Instant) {
        self.limiter = limiter
        lastHadLeaderAt = now
    }

    func mayCampaign(_ status: GroupStatus, preferredPeer: NodeID?, at now: Instant) -> Bool {
        guard status.leads == nil else { return limiter.mayHandOver(at: now) }
        return (status.chosenUpTo > .none || limiter.hasCapacityForNewGroup)
            && limiter.mayCampaign(for: preferredPeer, since: lastHadLeaderAt, at: now)
    }

    mutating func recordStatusChange(from old: GroupStatus, to new: GroupStatus, _ clocks: any TimingPort) {
        limiter.candidates.update(&tokens.candidate, isCounted: new.isCandidate)
        limiter.awakeLeaders.update(&tokens.awakeLeader, isCounted: new.leads != nil && !new.isQuiescent)
        limiter.ledgersLackingChosenIndex.update(&tokens.ledgerLackingChosenIndex, isCounted: new.owesChosenIndex)
        if let end = tokens.newGroupLeader?.endsAt, new.leads == nil || new.isQuiescent || clocks.now >= end { tokens.newGroupLeader = nil }
        if old.leads == nil, new.leads != nil, old.chosenUpTo == .none {
            tokens.newGroupLeader = (limiter.newGroupLeaders.makeToken(), clocks.now + Self.newGroupPeriodMax)
        }
        guard let leader = new.leader else { return }
        lastHadLeaderAt = clocks.now
        if leader != old.leader { limiter.recordElection(leader, at: lastHadLeaderAt) }
    }

    /// Leaves all counts now, and not only in `deinit`: pending completions may keep a closed replica in memory for a while.
    mutating func close() { tokens = CountTokens() }
}
