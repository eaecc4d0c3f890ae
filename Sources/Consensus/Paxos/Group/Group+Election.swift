/// Pre-vote and phase 1 on the candidate's side.
extension Group {
    /// Whether this replica can lead. A leader answers reads from its table, so it must not be a witness, must not await a snapshot, and
    /// must have replayed its log after the start.
    private var mayLead: Bool { isVoter && !isWitness && catchUp.snapshot == nil && applyProgress.hasReplayedLog }

    /// When this replica becomes a candidate, unless a leader contacts it first.
    var electionDueAt: Instant {
        guard mayLead else { return .distantFuture }
        let earliest = max(grantedLease.endsAt, handshake.endsAt(with: peers))
        return electionTimer.campaignTime(notBefore: earliest, timeoutFactor: timeoutFactor(), settings)
    }

    mutating func tickElection(_ now: Instant, mayCampaign: Bool, _ output: inout Output) {
        // A candidate may have learned that it has lost its vote, or that it needs a snapshot.
        guard mayLead else { return candidacy = nil }
        guard let candidacy else {
            guard now >= electionDueAt else { return }
            return mayCampaign ? startPreVote(now, &output) : electionTimer.backOffAfterRefusal(at: now, settings)
        }
        if self.candidacy?.expireReadLeases(at: now) == true {
            leadIfQuorumPromised(now, &output)
        } else if now >= candidacy.endsAt {
            electionTimer.recordTimeout(of: candidacy)
            endCandidacy(now)
            // The transfer of a large promise or of fetched entries has stalled. Back off, since another candidate may have better links.
            if now >= candidacy.lastProgressAt + settings.transferTimeout {
                electionTimer.backOff(until: now + settings.electionTimeout * 2)
            }
        } else if now >= candidacy.deadline {
            requestVotes(now, &output)
        }
    }

    /// Ends the candidacy. The next one starts after only a random delay, which keeps two candidates from colliding again.
    private mutating func endCandidacy(_ now: Instant) {
        candidacy = nil
        electionTimer.reset(at: now - settings.electionTimeout)
    }

    private mutating func startPreVote(_ now: Instant, _ output: inout Output) {
        electionTimer.forgetLeader()
        let ballot = electionTimer.nextBallot(above: promised, of: identity.node)
        candidacy = Candidacy(
            ballot: ballot, phase: .preVoting(granted: []), extraQuorumWait: electionTimer.extraQuorumWait,
            retriesEarly: electionTimer.hasJustRestarted, settings, at: now)
        if isQuorum(with: []) { startPhaseOne(releasing: nil, now, &output) } else { requestVotes(now, &output) }
    }

    private mutating func requestVotes(_ now: Instant, _ output: inout Output) {
        guard let current = candidacy else { return }
        candidacy?.recordVoteRequest(at: now)
        let preVote = ImmediateMessage.preVote(PreVote(ballot: current.ballot, chosenUpTo: chosenUpTo))
        switch current.phase {
        case .preVoting(let granted):
            for memberID in otherMemberIDs where !granted.contains(memberID) { send(preVote, to: memberID.node, &output) }
        case .preparing(let durable?):
            for memberID in otherMemberIDs {
                if let received = candidacy?.beginRetryIfDue(memberID, at: now) {
                    sendPrepare(current, to: memberID.node, received: received, backedBy: durable, &output)
                } else {
                    // This acceptor has promised. The pre-vote tells it that the candidate needs more time, and checks that it is up.
                    send(preVote, to: memberID.node, &output)
                }
            }
        case .preparing(nil): break
        }
    }

    private func sendPrepare(
        _ current: Candidacy, to node: NodeID, received: UInt16?, backedBy durable: DurableClaim, _ output: inout Output
    ) {
        let message = Prepare(ballot: current.ballot, from: chosenUpTo.next, releasedBallot: current.releasedBallot, received: received)
        send(.prepare(message), backedBy: durable, to: node, &output)
    }

    /// Extends the timeout of phase 1, because a live peer is still sending a promise or fetched entries. This replica also keeps refusing
    /// other candidates' pre-votes meanwhile.
    mutating func extendCandidacy(withProgress: Bool, _ now: Instant) {
        guard candidacy?.isPreVoting == false else { return }
        candidacy?.recordPeerMessage(withProgress: withProgress, at: now)
        electionTimer.restartTimeout(from: now)
    }

    private var awaitsPromiseOrFetchParts: Bool { catchUp.isFetching || candidacy?.promises.contains { !$0.isComplete } ?? false }

    mutating func handle(_ message: PreVote, from candidate: NodeID, _ now: Instant, _ output: inout Output) {
        guard isVoter else { return exchangeChosenSlots(with: candidate, at: message.chosenUpTo, now, &output) }
        if message.ballot == promised, electionTimer.leaderBallot < promised, leadership == nil { waitForCandidate(now) }
        guard message.ballot.node == candidate else { return }
        answer(message, now, &output)
    }

    private mutating func answer(_ message: PreVote, _ now: Instant, _ output: inout Output) {
        let candidate = message.ballot.node
        let isPossible = message.ballot > promised && leadership == nil
        let isGranted = isPossible && now >= preVotesAllowedFrom
        send(.preVoteReply(PreVoteReply(ballot: message.ballot, isGranted: isGranted, promised: promised)), to: candidate, &output)
        if isPossible, !isGranted, preVotesAllowedFrom < now + settings.voteRetryInterval { electionTimer.earlyPreVote = message }
        // If two candidates pre-vote at the same time, the lower-ranked one yields, unless it has already waited for an election timeout.
        // Its quorum is then far away, and it needs the answers to measure how long an election takes.
        let isYoung = candidacy.map { $0.isPreVoting && now < $0.lastProgressAt + settings.electionTimeout } ?? false
        guard isGranted, candidacy == nil || isYoung && tieBreakRank(of: candidate) > tieBreakRank(of: identity.node) else { return }
        if settings.isBackoffEnabled, electionTimer.tryYieldToOtherCandidate(at: now, settings) { candidacy = nil }
    }

    /// The earliest time at which this replica grants a pre-vote. After a restart it gives a live leader time to make contact first, which
    /// a leader does with a heartbeat right after the startup handshake.
    private var preVotesAllowedFrom: Instant {
        let isIntroduced = handshake.isRequired && peers.haveAllAnsweredHandshake
        return max(electionTimer.leaderTimeoutAt(settings), max(grantedLease.endsAt, isIntroduced ? .zero : electionTimer.startupEndsAt))
    }

    /// Breaks a tie between candidates: the preferred leader wins, else the higher incarnation. Incarnations are random, so the shards of a
    /// lost node spread over the survivors.
    private func tieBreakRank(of node: NodeID) -> UInt64 {
        node == preferredLeader ? .max : configuration?.member(node)?.incarnation.rawValue ?? 0
    }

    var earlyPreVoteDueAt: Instant { electionTimer.earlyPreVote == nil ? .distantFuture : preVotesAllowedFrom }

    mutating func tickEarlyPreVote(_ now: Instant, _ output: inout Output) {
        if now >= earlyPreVoteDueAt, let message = electionTimer.earlyPreVote.take() { answer(message, now, &output) }
    }

    /// Postpones this replica's own election while the candidate whose ballot it has promised is in phase 1. A competing candidacy would
    /// only force that candidate to start over.
    private mutating func waitForCandidate(_ now: Instant) {
        electionTimer.restartTimeout(from: now)
        if candidacy?.isPreVoting == true { candidacy = nil }
    }

    mutating func handle(_ message: PreVoteReply, from voter: MemberID, _ now: Instant, _ output: inout Output) {
        electionTimer.recordSeenBallot(message.promised)
        // Treat a granted pre-vote as late only while no candidacy runs. Successive pre-votes use the same ballot, so during a candidacy
        // the reply may belong to the current one.
        if candidacy == nil, message.isGranted { electionTimer.recordLateAnswer(to: message.ballot, isPreVote: true, at: now, settings) }
        if candidacy?.isPreVoting == false, message.promised == candidacy?.ballot, awaitsPromiseOrFetchParts {
            extendCandidacy(withProgress: false, now)
            // Point the fetch of missing slots at an acceptor that has promised. After a timeout, the fetch may have moved on to a peer
            // that is down, and would wait there for seconds.
            leadIfQuorumPromised(now, &output)
        }
        guard candidacy?.isPreVoting == true, message.ballot == candidacy?.ballot else { return }
        // The voter has promised a higher ballot, so give up now. Waiting would delay the elections of this node's other groups.
        if message.promised >= message.ballot { return endCandidacy(now) }
        guard message.isGranted, let granted = candidacy?.recordPreVote(of: voter), isQuorum(with: granted) else { return }
        startPhaseOne(releasing: nil, now, &output)
    }

    /// Starts phase 1. The ballot is made durable before any `prepare` is sent, so that this replica does not reuse it after a restart.
    mutating func startPhaseOne(releasing release: Handover?, _ now: Instant, _ output: inout Output) {
        let ballot = electionTimer.nextBallot(above: promised, of: identity.node)
        electionTimer.reset(at: now)
        candidacy = Candidacy(
            ballot: ballot, phase: .preparing(durable: nil), release: release, extraQuorumWait: electionTimer.extraQuorumWait, settings,
            at: now)
        promise(ballot, now, &output)
        durability.holdUntilSynced(.prepare(ballot))
        output.notices.append(.isCandidate(ballot))
    }

    mutating func handleDurableBallot(_ ballot: Ballot, _ durable: DurableClaim, _ now: Instant, _ output: inout Output) {
        guard let current = candidacy, current.ballot == ballot else { return }
        candidacy?.handleDurableBallot(durable, at: now)
        for memberID in otherMemberIDs { sendPrepare(current, to: memberID.node, received: nil, backedBy: durable, &output) }
        leadIfQuorumPromised(now, &output)
    }

    mutating func handle(_ message: Promise, from sender: MemberID, _ now: Instant, _ output: inout Output) {
        electionTimer.recordLateAnswer(to: message.ballot, isPreVote: false, at: now, settings)
        guard candidacy?.ballot == message.ballot, message.part < message.parts else { return }
        if candidacy?.add(message, from: sender, at: now) == true { extendCandidacy(withProgress: true, now) }
        leadIfQuorumPromised(now, &output)
    }

    mutating func handle(_ message: Rejection, from sender: NodeID, _ now: Instant, _ output: inout Output) {
        electionTimer.recordSeenBallot(message.promised)
        guard message.promised > message.ballot else { return }
        if candidacy?.ballot == message.ballot {
            endCandidacy(now)
        } else if leadership?.ballot == message.ballot {
            stepDown(.higherBallot(message.promised, at: sender), now, &output)
        }
    }

    mutating func handle(_ message: Handover, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard mayLead, leadership == nil, message.ballot == promised, message.ballot.node == leader else { return }
        electionTimer.estimateRoundTripFromHandover(grantedFor: grantedLease.endsAt - now, settings)
        startPhaseOne(releasing: message, now, &output)
    }

    /// Becomes leader once a quorum has promised, and this replica has every slot that the quorum knows to be chosen. It fetches missing
    /// slots from the acceptor that is furthest ahead. If the other acceptors form a quorum, it does not wait for that one, which may have
    /// lost the slots.
    mutating func leadIfQuorumPromised(_ now: Instant, _ output: inout Output) {
        guard let candidacy, case .preparing(_?) = candidacy.phase, !candidacy.awaitsLeaseHolders else { return }
        let complete = candidacy.promises.filter(\.isComplete)
        let notAhead = complete.filter { $0.chosenUpTo <= chosenUpTo }
        if isQuorum(with: notAhead.map(\.memberID)) {
            return becomeLeader(candidacy.ballot, reported: notAhead.map(\.entries), now, &output)
        }
        guard isQuorum(with: complete.map(\.memberID)), let ahead = complete.max(by: { $0.chosenUpTo < $1.chosenUpTo }) else { return }
        fetch(through: ahead.chosenUpTo, from: ahead.memberID.node, now, &output)
    }

    mutating func stepDown(_ reason: StepDownReason, _ now: Instant, _ output: inout Output) {
        candidacy = nil
        guard let ballot = leadership.take()?.ballot else { return }
        electionTimer.reset(at: now)
        switch reason {
        case .higherBallot, .noQuorum: leadershipBackoff.recordTimeout(at: now, settings)
        case .handedOver, .ledgerStalled, .tableStalled, .newConfiguration, .recoveryWindowFull: break
        }
        output.notices.append(.steppedDown(ballot, reason))
    }
}
