/// One shard's part in its node's `ReadRounds`: the votes so far, and which voters are nearest. A vote in one round also counts for all
/// earlier rounds, since it was cast after those began.
struct ShardRounds: Hashable, Sendable {
    struct Timing: Hashable, Sendable {
        /// How long to wait for voters whose round trip is not known.
        let retryInterval: TimeSpan
        let timeout: TimeSpan

        init(_ settings: Settings) {
            retryInterval = settings.heartbeatInterval
            timeout = settings.roundTripMax * 2
        }
    }

    private struct Voter: Hashable, Sendable {
        let memberID: MemberID
        var lastRoundWithVote: UInt64 = 0
        /// Nil until this voter has voted, and again once it has been late or has answered without a vote.
        var roundTrip: TimeSpan?
    }

    /// How often a round asks all voters, to notice one that has come nearer or has come back.
    private static let surveyInterval: TimeSpan = .milliseconds(250)
    /// A round is late after two of its usual round trips, plus this much for scheduling.
    private static let lateMargin: TimeSpan = .milliseconds(2)

    let quorum: ReadQuorum
    /// The newest round for which reads wait, or have waited.
    private(set) var awaitedRound: UInt64 = 0
    /// When to ask again. It is `distantFuture` while no read waits.
    private(set) var lateAt: Instant = .distantFuture
    private var confirmedRound: UInt64 = 0
    private var lastProgressAt: Instant = .zero
    private var nextSurveyAt: Instant = .zero
    /// Nearest first.
    private var voters: [Voter] = []

    init(_ quorum: ReadQuorum) {
        self.quorum = quorum
        for memberID in quorum.majorities.flatMap(\.otherVoters) where !voters.contains(where: { $0.memberID == memberID }) {
            voters.append(Voter(memberID: memberID))
        }
    }

    var isWaiting: Bool { confirmedRound < awaitedRound }

    func hasTimedOut(at now: Instant, _ timing: Timing) -> Bool { now - lastProgressAt >= timing.timeout }

    /// The nearest voters that make a quorum. Nil if those with a known round trip are too few.
    private var nearestQuorum: ArraySlice<Voter>? {
        for index in voters.indices where voters[index].roundTrip != nil {
            let nearest = voters[...index]
            if quorum.isReached(whenVoting: { memberID in nearest.contains { $0.memberID == memberID } }) { return nearest }
        }
        return nil
    }

    /// How long a round may take before it is late. That is bounded, since the reply of a voter that was stopped looks like a long round trip.
    private func patience(_ timing: Timing) -> TimeSpan {
        nearestQuorum?.last?.roundTrip.map { min($0 * 2 + Self.lateMargin, Self.surveyInterval) } ?? timing.retryInterval
    }

    /// Makes reads wait for `round`, and calls `ask` with each node that the round has to ask.
    mutating func begin(_ round: UInt64, at now: Instant, _ timing: Timing, ask: (NodeID) -> Void) {
        if !isWaiting { recordProgress(at: now, timing) }
        awaitedRound = round
        guard now < nextSurveyAt, let nearestQuorum else { return askAll(at: now, ask) }
        for voter in nearestQuorum { ask(voter.memberID.node) }
    }

    /// Asks all voters, since the nearest are late. Later rounds avoid those until they have voted again.
    mutating func retry(at now: Instant, _ timing: Timing, ask: (NodeID) -> Void) {
        for index in nearestQuorum?.indices ?? 0..<0 where voters[index].lastRoundWithVote <= confirmedRound {
            voters[index].roundTrip = nil
        }
        sortVoters()
        lateAt = now + patience(timing)
        askAll(at: now, ask)
    }

    private mutating func askAll(at now: Instant, _ ask: (NodeID) -> Void) {
        nextSurveyAt = now + Self.surveyInterval
        for voter in voters { ask(voter.memberID.node) }
    }

    /// Records a node's reply. Returns the newest confirmed round, if the reply confirms one for which reads wait.
    mutating func record(_ vote: ReadVote?, of node: NodeID, in round: RoundID, at now: Instant, _ timing: Timing) -> UInt64? {
        for index in voters.indices where voters[index].memberID.node == node {
            if vote == ReadVote(ballot: quorum.ballot, incarnation: voters[index].memberID.incarnation) {
                let sample = now - round.sentAt.instant
                voters[index].roundTrip = voters[index].roundTrip.map { ($0 * 3 + sample) / 4 } ?? sample
                voters[index].lastRoundWithVote = max(voters[index].lastRoundWithVote, round.number)
            } else if isWaiting, nearestQuorum?.indices.contains(index) == true {
                // The round has relied on this voter, so ask the others now.
                lateAt = now
            } else {
                voters[index].roundTrip = nil
            }
        }
        sortVoters()
        guard isWaiting, case let reached = newestRoundWithQuorum, reached > confirmedRound else { return nil }
        confirmedRound = reached
        if isWaiting { recordProgress(at: now, timing) } else { lateAt = .distantFuture }
        return reached
    }

    private var newestRoundWithQuorum: UInt64 {
        var newest: UInt64 = 0
        for round in voters.lazy.map(\.lastRoundWithVote) where round > newest {
            let isReached = quorum.isReached { memberID in voters.contains { $0.memberID == memberID && $0.lastRoundWithVote >= round } }
            if isReached { newest = round }
        }
        return newest
    }

    private mutating func recordProgress(at now: Instant, _ timing: Timing) {
        lastProgressAt = now
        lateAt = now + patience(timing)
    }

    private mutating func sortVoters() { voters.sort { $0.roundTrip?.nanoseconds ?? .max < $1.roundTrip?.nanoseconds ?? .max } }
}
