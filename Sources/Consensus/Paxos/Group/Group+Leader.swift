import DecreeInvariants

/// Phase 2 on the leader's side. Each `index` parameter is a follower's position in `Leadership.followers`.
extension Group {
    mutating func becomeLeader(_ ballot: Ballot, reported: [[SlottedEntry]], _ now: Instant, _ output: inout Output) {
        invariant(ballot == promised, "a leader leads under the ballot that it has promised")
        invariant(!isWitness, "a leader has a table")
        candidacy = nil
        catchUp.cancelFetch()
        let recovery = PhaseOneRecovery(ballot: ballot, reported: reported, log: log, chosen: chosen)
        beginAccepting(at: ballot, first: chosenUpTo.next)
        leadership = Leadership(ballot: ballot, first: chosenUpTo.next, recovery: recovery, followers: otherMemberIDs, settings, at: now)
        output.notices.append(.leads(ballot))
        appendAndReplicate(recovery.entries, now, &output)
        tickLeadership(now, &output)
    }

    /// How many commands this leader can accept now. 0 if this replica does not lead, or is handing over.
    package var proposalCapacity: Int {
        guard let leadership, leadership.handover == nil, leadership.ownEntrySlot != nil, proposalByteCapacity > 0 else { return 0 }
        let open = chosenUpTo.distance(to: leadership.lastProposedSlot)
        let unapplied = appliedUpTo.distance(to: leadership.lastProposedSlot)
        return leadership.writePauses.isPaused
            ? 0 : max(0, min(settings.alpha - open, settings.alpha + settings.applyQueueEntriesMax - unapplied))
    }

    /// How many more bytes of commands this leader can accept now. The last command of a batch may overshoot this.
    package var proposalByteCapacity: Int { max(0, settings.leaderLogBytesMax - log.byteCount) }

    /// Proposes entries in the next slots. Their timestamp is `stamp`, or that of the previous entry if it is later.
    mutating func propose(_ contents: [Entry.Content], stamp: Stamp = .zero, origins: [NodeID] = [], _ now: Instant, _ output: inout Output)
    {
        guard !contents.isEmpty, let entries = leadership?.propose(contents, stamp: stamp) else { return }
        appendAndReplicate(entries, now, &output)
        leadership?.startTimingLeaseHolders(at: now)
        chooseEarlyLearners(forClientsAt: origins)
    }

    /// Appends new entries to the log, and sends them to the followers without waiting for the local write. The leader's own vote counts
    /// only once that write is synced.
    private mutating func appendAndReplicate(_ entries: [SlottedEntry], _ now: Instant, _ output: inout Output) {
        acceptor.acceptOwnProposals(entries, into: &log)
        writeAcceptance(of: entries, now, &output)
        for index in leadership?.followers.indices ?? 0..<0 { replicate(to: index, now, &output) }
    }

    /// Sends a follower the entries that it lacks, as far as its window allows. A silent follower gets only heartbeats until it replies.
    mutating func replicate(to index: Int, _ now: Instant, _ output: inout Output) {
        guard let first = leadership?.firstSlot, let last = leadership?.lastProposedSlot,
            leadership?.followers[index].hasGoneSilent(at: now, settings) == false
        else { return }
        leadership?.followers[index].window.resume(from: max(log.start, first), at: now)
        while let slot = leadership?.followers[index].window.nextSlot(through: last, alpha: settings.alpha) {
            let entries = sendEntries(from: slot, to: index, &output)
            leadership?.followers[index].window.recordSent(entries, settings, at: now)
        }
    }

    /// Sends one message with as many entries as fit, and returns them.
    @discardableResult
    private func sendEntries(from slot: Slot, through last: Slot? = nil, to index: Int, _ output: inout Output) -> [Entry] {
        guard let leadership else { return [] }
        let entries = log.entries(from: slot, through: last ?? leadership.lastProposedSlot, byteLimit: settings.messageBytesMax)
        invariant(entries.first?.ballot == leadership.ballot, "a leader proposes what it has accepted under its own ballot")
        let message = Accept(
            ballot: leadership.ballot, ballotFirstSlot: leadership.firstSlot, chosenUpTo: chosenUpTo, first: slot, entries: entries)
        send(.accept(message), to: leadership.followers[index].node, &output)
        return entries
    }

    mutating func handle(_ message: Accepted, from memberID: MemberID, _ now: Instant, _ output: inout Output) {
        guard leads != nil else { return countVote(message.acknowledgement, ofPeer: memberID, now) }
        guard let index = leadership?.index(of: memberID), message.acknowledgement.ballot == leadership?.ballot else { return }
        record(message.acknowledgement, of: memberID, at: index, now)
        advanceChosenIndex(now, &output)
        if message.hasGap { resendAfterGap(after: message.acknowledgement.upTo, index, now, &output) }
        replicate(to: index, now, &output)
    }

    mutating func record(_ acknowledgement: Acknowledgement, of memberID: MemberID, at index: Int, _ now: Instant) {
        guard let first = leadership?.firstSlot, acknowledgement.ballot == leadership?.ballot else { return }
        leadership?.followers[index].window.acknowledge(upTo: acknowledgement.upTo, in: log, settings, at: now)
        // Remember the acknowledgement, to detect a later rollback of its sender, only if it covers a slot proposed under this ballot.
        // Otherwise the sender may have stored nothing.
        if acknowledgement.upTo >= first { peers.record(acknowledgement, of: memberID) }
    }

    /// Resends only the first message that the follower lacks, since the later ones may have arrived.
    private mutating func resendAfterGap(after slot: Slot, _ index: Int, _ now: Instant, _ output: inout Output) {
        guard let current = leadership, slot == current.followers[index].acknowledged else { return }
        let first = max(slot.next, log.start, current.firstSlot)
        let bytes = log[first]?.byteCount ?? 0
        guard first <= current.lastProposedSlot,
            leadership?.followers[index].window.tryBeginGapResend(entryBytes: bytes, settings, at: now) == true
        else {
            return
        }
        switch leadership?.followers[index].window.planResend(in: log, settings, at: now) {
        case nil, .wait: break
        case .resend(let last): sendEntries(from: first, through: last, to: index, &output)
        case .assumeLoss: sendEntries(from: first, to: index, &output)
        }
    }

    /// Resends entries to a follower that has been silent, or that answers heartbeats but acknowledges nothing new.
    mutating func resendAfterStall(at index: Int, _ now: Instant, _ output: inout Output) {
        guard let missing = leadership?.followers[index].acknowledged.next else { return }
        switch leadership?.followers[index].window.planResend(in: log, settings, at: now) {
        case nil, .wait: break
        case .resend(let last):
            sendEntries(from: missing, through: last, to: index, &output)
            leadership?.followers[index].window.backOff(settings, at: now)
        case .assumeLoss: leadership?.followers[index].window.restartFromAcknowledged(settings)
        }
    }

    mutating func recordClosedStream(to node: NodeID, _ now: Instant) {
        electionTimer.recordClosedStream(to: node, at: now)
        for index in leadership?.followers.indices ?? 0..<0 where leadership?.followers[index].node == node {
            leadership?.followers[index].window.recordClosedStream()
        }
    }

    /// The highest slot that a quorum has acknowledged. Only acknowledgements whose `MemberID` is a voter in the configuration count.
    func acknowledgedByQuorum(of configuration: Configuration) -> Slot {
        guard let leadership else { return .none }
        let own = durability.acknowledgement.ballot == leadership.ballot ? durability.acknowledgement.upTo : leadership.firstSlot.previous
        var acknowledged = leadership.followers.filter { configuration.isVoter($0.memberID) }.map(\.acknowledged)
        if configuration.isVoter(identity.memberID) { acknowledged.append(own) }
        acknowledged.sort(by: >)
        guard acknowledged.count >= configuration.quorum else { return .none }
        return acknowledged[configuration.quorum - 1]
    }

    /// Advances the chosen index. A slot counts as chosen once it has been acknowledged by a quorum of its configuration, and by every
    /// follower that holds a read lease.
    mutating func advanceChosenIndex(_ now: Instant, _ output: inout Output) {
        guard let leadership else { return }
        while true {
            var end = min(acknowledgedByQuorum(of: chosen.configurationGoverning(chosenUpTo.next)), leadership.acknowledgedByLeaseHolders)
            if let last = chosen.lastSlot(governedWith: chosenUpTo.next) { end = min(end, last) }
            guard end > chosenUpTo else { return }
            invariant(end <= chosenUpTo.advanced(by: settings.alpha), "no slot is proposed before its configuration is known")
            markChosen(upTo: end, now)
            if let slot = chosen.configurations.last?.slot, slot >= leadership.firstSlot {
                return restartPhaseOne(.newConfiguration, now, &output)
            }
            if leadership.ownEntrySlot == nil, chosenUpTo == leadership.lastProposedSlot {
                return restartPhaseOne(.recoveryWindowFull, now, &output)
            }
        }
    }

    /// Steps down, and immediately runs phase 1 again under a higher ballot. This is needed after a change of members, since the new ones
    /// may never have promised this leader's ballot. A candidate with a lower ballot could then learn of the new configuration, and get a
    /// slot chosen by those members.
    private mutating func restartPhaseOne(_ reason: StepDownReason, _ now: Instant, _ output: inout Output) {
        guard let release = leadership?.handoverMessage else { return }
        stepDown(reason, now, &output)
        startPhaseOne(releasing: release, now, &output)
    }
}
