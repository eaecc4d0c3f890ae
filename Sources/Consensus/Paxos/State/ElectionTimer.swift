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
    private var leaderStreamClosedAt: Instant?
    /// Whether the next candidacy starts without a random delay. Only the first one after a start may.
    private var skipsJitter: Bool
    /// True from a restart that need not wait for a lease, until a leader is heard from or an election has made progress.
    private(set) var hasJustRestarted: Bool
    private var hasYieldedToCandidate = false
    /// A pre-vote that arrived shortly before this replica could grant it. It is answered again as soon as it can be granted.
    var earlyPreVote: PreVote?

    private struct TimedOutCandidacy: Hashable, Sendable {
        let ballot: Ballot
        let wasPreVoting: Bool
        let waitingSince: Instant
    }

    /// - Parameter isPreferred: nil if the group prefers no leader.
    init(
        earlierProcessesEndedBy: Instant, isRestartWithoutGrants: Bool, isPreferred: Bool?, random: UInt64, _ settings: Settings,
        at now: Instant
    ) {
        // The election timeout counts from the previous process's end, or has passed if no lease is in the way. If a leader is alive, it
        // and its followers refuse the pre-vote anyway.
        lastContactAt = max(isRestartWithoutGrants ? .zero : earlierProcessesEndedBy, now - settings.electionTimeout)
        hasJustRestarted = isRestartWithoutGrants
        startupEndsAt = now + settings.heartbeatInterval * 2
        // If all nodes start together, the preferred leader campaigns first. That saves a handover.
        backsOffUntil = isPreferred == false ? startupEndsAt : .zero
        skipsJitter = isPreferred ?? isRestartWithoutGrants
        self.random = random
    }

    /// When this replica should start an election. `timeoutFactor` multiplies the time for which a leader may be silent.
    func campaignTime(notBefore grantedLeaseEnd: Instant, timeoutFactor: Int64, _ settings: Settings) -> Instant {
        let earliest = max(grantedLeaseEnd, backsOffUntil)
        if let crash = crashNoticedAt(settings) { return max(crash, earliest) }
        let jitter = TimeSpan(nanoseconds: skipsJitter ? 0 : Int64(random % UInt64(max(1, settings.electionJitter.nanoseconds))))
        return max(lastContactAt + settings.baseElectionTimeout * timeoutFactor, earliest) + jitter
    }

    /// When the leader counts as gone. This replica's own back-off is not added, or it might refuse another candidate's timely pre-vote.
    func leaderTimeoutAt(_ settings: Settings) -> Instant {
        min(lastContactAt + settings.baseElectionTimeout, crashNoticedAt(settings) ?? .distantFuture)
    }

    /// When the leader counts as crashed because its stream closed. Nil if it has not closed, or if the leader was heard from more than
    /// `lateMessageWindow` later.
    private func crashNoticedAt(_ settings: Settings) -> Instant? {
        leaderStreamClosedAt.flatMap { lastContactAt <= $0 + settings.lateMessageWindow ? $0 : nil }
    }

    mutating func recordClosedStream(to node: NodeID, at now: Instant) { if node == leader { leaderStreamClosedAt = now } }

    /// Postpones this replica's election so that another candidate can go first, and returns whether it did. It yields only once between
    /// its own attempts, since the other candidate may be unable to win.
    mutating func tryYieldToOtherCandidate(at now: Instant, _ settings: Settings) -> Bool {
        guard !exchange(&hasYieldedToCandidate, with: true) else { return false }
        backsOffUntil = max(backsOffUntil, now + settings.electionTimeout + extraQuorumWait)
        return true
    }

    func nextBallot(above promised: Ballot, of node: NodeID) -> Ballot { Ballot(round: max(promised.round, highestRound) + 1, node: node) }

    /// Restarts the election timeout, and records the current leader, or that none is known.
    mutating func reset(at now: Instant, leader: NodeID? = nil, ballot: Ballot = .zero) {
        if leader == nil || ballot != leaderBallot { leaderStreamClosedAt = nil }
        skipsJitter = false
        hasJustRestarted = false
        hasYieldedToCandidate = false
        earlyPreVote = nil
        lastContactAt = now
        self.leader = leader
        leaderBallot = ballot
    }

    /// Restarts the election timeout without changing the known leader.
    mutating func restartTimeout(from now: Instant) { lastContactAt = now }
    mutating func forgetLeader() { leader = nil }
    mutating func recordSeenBallot(_ ballot: Ballot) { highestRound = max(highestRound, ballot.round) }
    mutating func backOff(until end: Instant) { backsOffUntil = end }

    mutating func recordTimeout(of candidacy: Candidacy) {
        // Do not let a pre-vote's timeout replace that of a phase 1, whose late promises may still arrive after several more pre-votes.
        if candidacy.isPreVoting, lastTimedOutCandidacy?.wasPreVoting == false { return }
        lastTimedOutCandidacy = TimedOutCandidacy(
            ballot: candidacy.ballot, wasPreVoting: candidacy.isPreVoting, waitingSince: candidacy.lastProgressAt)
    }

    /// If this is the first answer to the last candidacy that timed out, sets `extraQuorumWait` to the time that it took. Only a late
    /// answer lengthens the wait, so a partition leaves the timeouts short.
    mutating func recordLateAnswer(to ballot: Ballot, isPreVote: Bool, at now: Instant, _ settings: Settings) {
        guard let asked = lastTimedOutCandidacy, asked.ballot == ballot, asked.wasPreVoting == isPreVote else { return }
        extraQuorumWait = min(now - asked.waitingSince, settings.roundTripMax)
        lastTimedOutCandidacy = nil
    }

    /// Estimates `extraQuorumWait` from the lease that this replica granted just before a handover. A leader that hands over to a distant
    /// replica asks for a lease that is longer by two round trips.
    mutating func estimateRoundTripFromHandover(grantedFor span: TimeSpan, _ settings: Settings) {
        extraQuorumWait = max(extraQuorumWait, min((span - settings.baseElectionTimeout) / 2, settings.roundTripMax))
    }

    mutating func resetExtraQuorumWait() {
        extraQuorumWait = .zero
        lastTimedOutCandidacy = nil
    }

    /// Postpones this replica's election after its node has refused it, because too many of the node's replicas are campaigning. The longer
    /// a replica has waited, the less often it retries. Jitter spreads the retries, so that a free turn is soon taken.
    mutating func backOffAfterRefusal(at now: Instant, _ settings: Settings) {
        let longest = min((now - lastContactAt) / 4, settings.electionTimeout * 3)
        backsOffUntil = now + (longest - longest / 64 * Int64(random % 64))
    }
}
