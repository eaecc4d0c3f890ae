/// Tracks leader contact, and decides when this replica may campaign or grant a pre-vote.
struct ElectionTimer: Hashable, Sendable {
    /// When a leader last sent a message, or an election began. The election timeout counts from here.
    private(set) var lastContactAt: Instant
    private(set) var leader: NodeID?
    private(set) var leaderBallot = Ballot.zero
    /// Until this moment the replica refuses pre-votes, since a live leader may not have contacted this process yet.
    let startupEndsAt: Instant
    /// This replica lets others campaign first until this moment.
    private var backsOffUntil: Instant
    /// The highest round seen in any message, promised or not.
    private var highestRound: UInt64 = 0
    /// The source of jitter. Each tick supplies a new random number.
    var random: UInt64
    /// How much longer than usual this replica waits for a quorum, as a candidate and as a leader. It is zero until an answer comes too
    /// late (docs/internals/paxos.md, "Far quorums").
    private(set) var extraQuorumWait: TimeSpan = .zero
    private var lastTimedOutCandidacy: TimedOutCandidacy?
    /// When the stream to the leader closed.
    private var leaderStreamClosedAt: Instant?
    /// Whether the next candidacy skips the jitter. That is so for the preferred leader's first candidacy after a start.
    private var skipsJitter: Bool
    private var hasYielded = false
    /// A pre-vote that arrived shortly before this replica could grant it. It is answered again as soon as it can be granted.
    var earlyPreVote: PreVote?

    private struct TimedOutCandidacy: Hashable, Sendable {
        let ballot: Ballot
        let wasPreVoting: Bool
        let waitingSince: Instant
    }

    /// - Parameter isPreferred: nil if the group prefers no leader.
    init(earlierProcessesEndedBy: Instant, isPreferred: Bool?, random: UInt64, _ settings: Settings, at now: Instant) {
        // A process that took long to start may campaign immediately. A live leader and its followers refuse it anyway.
        lastContactAt = max(earlierProcessesEndedBy, now - settings.electionTimeout)
        startupEndsAt = now + settings.heartbeatInterval * 2
        // If all nodes start together, the preferred leader campaigns first. That saves a handover.
        backsOffUntil = isPreferred == false ? startupEndsAt : .zero
        skipsJitter = isPreferred == true
        self.random = random
    }

    /// - Parameter timeoutFactor: how many times longer than usual a leader may be silent.
    func campaignTime(notBefore grantEnd: Instant, timeoutFactor: Int64, _ settings: Settings) -> Instant {
        let earliest = max(grantEnd, backsOffUntil)
        if let crash = crashNoticedAt(settings) { return max(crash, earliest) }
        let jitter = TimeSpan(nanoseconds: skipsJitter ? 0 : Int64(random % UInt64(max(1, settings.electionJitter.nanoseconds))))
        return max(lastContactAt + settings.baseElectionTimeout * timeoutFactor, earliest) + jitter
    }

    /// When the leader counts as gone. This ignores the replica's own back-off, which must not delay a candidate that is on time.
    func leaderTimeoutAt(_ settings: Settings) -> Instant {
        min(lastContactAt + settings.baseElectionTimeout, crashNoticedAt(settings) ?? .distantFuture)
    }

    /// When the leader counts as crashed because its stream closed. Nil if it has not closed, or if the leader was heard from more than
    /// `lateMessageWindow` later.
    private func crashNoticedAt(_ settings: Settings) -> Instant? {
        leaderStreamClosedAt.flatMap { lastContactAt <= $0 + settings.lateMessageWindow ? $0 + settings.lateMessageWindow : nil }
    }

    mutating func recordClosedStream(to node: NodeID, at now: Instant) { if node == leader { leaderStreamClosedAt = now } }

    /// Lets another candidate go first, and returns whether it did. It yields only once for each attempt of its own, since the other
    /// candidate may be unable to win.
    mutating func tryYieldToOtherCandidate(at now: Instant, _ settings: Settings) -> Bool {
        guard !exchange(&hasYielded, with: true) else { return false }
        backsOffUntil = max(backsOffUntil, now + settings.electionTimeout + extraQuorumWait)
        return true
    }

    func nextBallot(above promised: Ballot, of node: NodeID) -> Ballot { Ballot(round: max(promised.round, highestRound) + 1, node: node) }

    /// Restarts the election timeout, and sets the known leader: by default, none.
    mutating func reset(at now: Instant, leader: NodeID? = nil, ballot: Ballot = .zero) {
        if leader == nil || ballot != leaderBallot { leaderStreamClosedAt = nil }
        skipsJitter = false
        hasYielded = false
        earlyPreVote = nil
        lastContactAt = now
        self.leader = leader
        leaderBallot = ballot
    }

    /// Restarts the timeout, and keeps the known leader.
    mutating func extend(from now: Instant) { lastContactAt = now }
    mutating func forgetLeader() { leader = nil }
    mutating func observe(_ ballot: Ballot) { highestRound = max(highestRound, ballot.round) }
    mutating func backOff(until end: Instant) { backsOffUntil = end }

    mutating func recordTimeout(of candidacy: Candidacy) {
        // Keep a timed-out phase 1 on record: several later pre-votes may time out while its promises are still in flight.
        if candidacy.isPreVoting, lastTimedOutCandidacy?.wasPreVoting == false { return }
        lastTimedOutCandidacy = TimedOutCandidacy(
            ballot: candidacy.ballot, wasPreVoting: candidacy.isPreVoting, waitingSince: candidacy.lastProgressAt)
    }

    /// Sets `extraQuorumWait` from the first late answer to the candidacy that timed out last. Without an answer nothing changes, so a partition
    /// leaves the timeouts short.
    mutating func recordLateAnswer(to ballot: Ballot, isPreVote: Bool, at now: Instant, _ settings: Settings) {
        guard let asked = lastTimedOutCandidacy, asked.ballot == ballot, asked.wasPreVoting == isPreVote else { return }
        extraQuorumWait = min(now - asked.waitingSince, settings.roundTripMax)
        lastTimedOutCandidacy = nil
    }

    /// Estimates the round trip from the grant before a handover: a leader that hands over to a distant replica asks for a grant that is
    /// longer by two round trips.
    mutating func estimateRoundTripFromHandover(grantedFor span: TimeSpan, _ settings: Settings) {
        extraQuorumWait = max(extraQuorumWait, min((span - settings.baseElectionTimeout) / 2, settings.roundTripMax))
    }

    mutating func resetExtraQuorumWait() {
        extraQuorumWait = .zero
        lastTimedOutCandidacy = nil
    }

    /// Backs off after the node has refused an election, since it limits how many of its replicas campaign concurrently. A replica retries
    /// less often the longer it has waited. The jitter spreads the retries, so that the node's capacity is not idle between them.
    mutating func backOffAfterRefusal(at now: Instant, _ settings: Settings) {
        let longest = min((now - lastContactAt) / 4, settings.electionTimeout * 3)
        backsOffUntil = now + (longest - longest / 64 * Int64(random % 64))
    }
}
