/// The last contact with a leader.
struct LeaderContact: Hashable, Sendable {
    /// When a leader last sent something, or an election began. The election timeout counts from here.
    var at: Instant
    var leader: NodeID?
    var ballot = Ballot.zero
}

/// Pre-vote and phase 1 on the candidate's side.
extension Group {
    /// A leader reads from its table, and proposes above its chosen index. So it is no witness, awaits no snapshot, and its table is rolled forward.
    private var mayLead: Bool { isVoter && !isWitness && awaited == nil && isRolledForward }

    var isRolledForward: Bool { appliedUpTo >= rollsForwardTo }

    /// When this replica becomes a candidate, unless a leader contacts it before.
    var electionDueAt: Instant {
        guard mayLead else { return .distantFuture }
        let jitter = TimeSpan(nanoseconds: Int64(random % UInt64(max(1, settings.electionJitter.nanoseconds))))
        return max(leaderContact.at + settings.electionTimeout, grant.endsAt, yieldsUntil) + jitter
    }

    mutating func tickElection(_ now: Instant, mayStand: Bool, _ output: inout Output) {
        guard mayLead else {
            // It may have learned of the loss of its vote, or that it needs a snapshot, while it asked for votes.
            candidacy = nil
            return
        }
        guard let candidacy else {
            guard now >= electionDueAt else { return }
            // The longer the queue for a turn is, the more rarely its replicas ask. If all asked at the same moments, turns would lie unused
            // in between.
            let longest = min((now - leaderContact.at) / 4, settings.electionTimeout * 3)
            let wait = longest - longest / 64 * Int64(random % 64)
            if mayStand { askForVotes(now, &output) } else { yieldsUntil = now + wait }
            return
        }
        if now >= candidacy.endsAt {
            endCandidacy(now)
            // Parts do not get through to this replica. Another candidate may do better, so this one lets others try first.
            if now >= candidacy.progressAt + settings.transferTimeout { yieldsUntil = now + settings.electionTimeout * 2 }
        } else if now >= candidacy.deadline {
            askAgain(now, &output)
        }
    }

    /// The next candidacy waits for a new random jitter, so that two candidates do not collide again.
    private mutating func endCandidacy(_ now: Instant) {
        candidacy = nil
        leaderContact = LeaderContact(at: now - settings.electionTimeout)
    }

    private mutating func askForVotes(_ now: Instant, _ output: inout Output) {
        leaderContact.leader = nil
        let ballot = Ballot(round: max(promised.round, highestRoundSeen) + 1, node: identity.node)
        candidacy = Candidacy(
            ballot: ballot, phase: .preVoting(granted: []), released: nil, heardAt: now, progressAt: now, askedAt: now, settings: settings)
        if isQuorum([identity.life]) { return startPhaseOne(releasing: nil, now, &output) }
        askAgain(now, &output)
    }

    private mutating func askAgain(_ now: Instant, _ output: inout Output) {
        guard let current = candidacy else { return }
        candidacy?.askedAt = now
        switch current.phase {
        case .preVoting(let granted):
            for life in otherLives where !granted.contains(life) {
                send(.preVote(PreVote(ballot: current.ballot, chosenUpTo: chosenUpTo)), to: life.node, &output)
            }
        case .preparing(let durable?):
            for life in otherLives {
                let promise = current.promises.first { $0.life == life }
                if promise.map({ !$0.isWhole && now >= $0.asksAt }) ?? true {
                    prepare(life, current, received: promise?.receivedFirst ?? 0, restingOn: durable, now, &output)
                } else {
                    // This acceptor has promised. The message tells it that the candidate still needs time, and asks whether it is still there.
                    send(.preVote(PreVote(ballot: current.ballot, chosenUpTo: chosenUpTo)), to: life.node, &output)
                }
            }
        case .preparing(nil): break
        }
    }

    private mutating func prepare(
        _ life: Life, _ current: Candidacy, received: UInt16?, restingOn durable: DurableClaim, _ now: Instant, _ output: inout Output
    ) {
        if let index = current.promises.firstIndex(where: { $0.life == life }) {
            let timeout = current.promises[index].timeout * 2
            candidacy?.promises[index].timeout = timeout
            candidacy?.promises[index].asksAt = now + timeout
        }
        send(
            .prepare(Prepare(ballot: current.ballot, from: chosenUpTo.next, released: current.released, received: received)),
            restingOn: durable, to: life.node, &output)
    }

    /// Prolongs a candidacy while it waits for parts of a promise or of a fetch, and their sender is there. Meanwhile this replica grants
    /// nobody else a pre-vote.
    mutating func candidacyGoesOn(withProgress: Bool, _ now: Instant) {
        guard case .preparing? = candidacy?.phase else { return }
        candidacy?.heardAt = now
        if withProgress { candidacy?.progressAt = now }
        leaderContact.at = now
    }

    private var waitsForParts: Bool { fetching != nil || candidacy?.promises.contains { !$0.isWhole } ?? false }

    mutating func handle(_ message: PreVote, from candidate: NodeID, _ now: Instant, _ output: inout Output) {
        guard isVoter else { return learnOfVote(upTo: message.chosenUpTo, from: candidate, now, &output) }
        if message.ballot == promised, leaderContact.ballot < promised, leadership == nil { waitForCandidate(now) }
        let isLeaderSilent = leadership == nil && now >= leaderContact.at + settings.electionTimeout
        let isGranted = message.ballot > promised && isLeaderSilent && now >= listensUntil && grant.allowsAny(at: now)
        send(.preVoteReply(PreVoteReply(ballot: message.ballot, isGranted: isGranted, promised: promised)), to: candidate, &output)
    }

    /// The candidate that this replica has promised is still at work. Another candidate would only make it start anew.
    private mutating func waitForCandidate(_ now: Instant) {
        leaderContact.at = now
        if case .preVoting? = candidacy?.phase { candidacy = nil }
    }

    mutating func handle(_ message: PreVoteReply, from voter: Life, _ now: Instant, _ output: inout Output) {
        highestRoundSeen = max(highestRoundSeen, message.promised.round)
        if case .preparing? = candidacy?.phase, message.promised == candidacy?.ballot, waitsForParts {
            candidacyGoesOn(withProgress: false, now)
            // The fetch may have turned to a peer that is gone, and would wait for it for seconds.
            leadIfPromised(now, &output)
        }
        // This replica has missed an election. If it waited for its timeout, it would keep its node's other groups from their turns.
        if case .preVoting? = candidacy?.phase, message.ballot == candidacy?.ballot, message.promised >= message.ballot {
            return endCandidacy(now)
        }
        guard let current = candidacy, message.ballot == current.ballot, message.isGranted, case .preVoting(var granted) = current.phase,
            !granted.contains(voter)
        else { return }
        granted.append(voter)
        candidacy?.phase = .preVoting(granted: granted)
        if isQuorum(granted + [identity.life]) { startPhaseOne(releasing: nil, now, &output) }
    }

    /// Makes the ballot durable before any `prepare` leaves, so that this replica does not use it again after a restart.
    mutating func startPhaseOne(releasing released: Ballot?, _ now: Instant, _ output: inout Output) {
        let ballot = Ballot(round: max(promised.round, highestRoundSeen) + 1, node: identity.node)
        invariant(ballot > promised, "a candidate's ballot is above everything that it has promised")
        promised = ballot
        leaderContact = LeaderContact(at: now)
        candidacy = Candidacy(
            ballot: ballot, phase: .preparing(durable: nil), released: released, heardAt: now, progressAt: now, askedAt: now,
            settings: settings)
        let number = write(promise: ballot, now, &output)
        pendingClaims.hold(.prepare(ballot), until: number)
        output.notices.append(.isCandidate(ballot))
    }

    mutating func ballotIsDurable(_ ballot: Ballot, _ durable: DurableClaim, _ now: Instant, _ output: inout Output) {
        guard candidacy?.ballot == ballot else { return }
        candidacy?.phase = .preparing(durable: durable)
        candidacy?.heardAt = now
        candidacy?.askedAt = now
        if let candidacy {
            for life in otherLives { prepare(life, candidacy, received: nil, restingOn: durable, now, &output) }
        }
        leadIfPromised(now, &output)
    }

    mutating func handle(_ message: Promise, from acceptor: Life, _ now: Instant, _ output: inout Output) {
        guard candidacy?.ballot == message.ballot, message.parts > 0, message.part < message.parts else { return }
        if candidacy?.take(message, from: acceptor, at: now) ?? false { candidacyGoesOn(withProgress: true, now) }
        leadIfPromised(now, &output)
    }

    mutating func handle(_ message: Rejection, from acceptor: NodeID, _ now: Instant, _ output: inout Output) {
        highestRoundSeen = max(highestRoundSeen, message.promised.round)
        guard message.promised > message.ballot else { return }
        if candidacy?.ballot == message.ballot {
            endCandidacy(now)
        } else if leadership?.ballot == message.ballot {
            stepDown(.higherBallot(message.promised, at: acceptor), now, &output)
        }
    }

    mutating func handle(_ message: Handover, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard mayLead, leadership == nil, message.ballot == promised, message.ballot.node == leader else { return }
        startPhaseOne(releasing: message.ballot, now, &output)
    }

    /// Ends phase 1 once the promises of a quorum are complete, and this replica has everything that any acceptor of that quorum knows to
    /// be chosen. It fetches from an acceptor that knows more. It does not wait for that one where the others are a quorum, since that one
    /// may have lost what it knew.
    mutating func leadIfPromised(_ now: Instant, _ output: inout Output) {
        guard let candidacy, case .preparing(_?) = candidacy.phase else { return }
        let whole = candidacy.promises.filter(\.isWhole)
        let level = whole.filter { $0.chosenUpTo <= chosenUpTo }
        if isQuorum(level.map(\.life) + [identity.life]) {
            return lead(candidacy.ballot, reported: level.map(\.entries), now, &output)
        }
        guard isQuorum(whole.map(\.life) + [identity.life]), let ahead = whole.max(by: { $0.chosenUpTo < $1.chosenUpTo }) else { return }
        fetch(through: ahead.chosenUpTo, from: ahead.life.node, now, &output)
    }

    mutating func stepDown(_ reason: StepDownReason, _ now: Instant, _ output: inout Output) {
        candidacy = nil
        guard let ballot = leadership?.ballot else { return }
        leadership = nil
        leaderContact = LeaderContact(at: now)
        output.notices.append(.steppedDown(ballot, reason))
    }
}
