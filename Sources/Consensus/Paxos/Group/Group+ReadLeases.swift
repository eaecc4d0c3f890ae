/// Lets followers answer linearizable reads (docs/internals/distance.md, "Read leases").
extension Group {
    /// The followers that hold read leases, ascending. Every write waits for their acknowledgements.
    package var leaseHolders: [NodeID] { leadership?.leaseHolders ?? [] }

    mutating func setReadMode(_ reads: ReadMode?) {
        settings.reads = reads
        if !usesLeases { acceptor.readLease = nil }
    }

    // MARK: The leader

    /// Whether the follower should get a read lease once it keeps up. It needs a stream connection to receive large entries.
    func shouldHoldLease(_ follower: Follower) -> Bool {
        settings.reads == .everywhere && canLead(follower) && connectedPeers.contains(follower.node) && !hasSlowerDisk(follower)
    }

    mutating func renewReadLease(at index: Int, answering reply: HeartbeatReply, _ now: Instant, _ output: inout Output) {
        guard settings.reads == .everywhere, let follower = leadership?.followers[index], let last = leadership?.lastProposedSlot,
            shouldHoldLease(follower), follower.isCurrent, mayMarkOrGrantReads, grantRecord == .durable
        else { return }
        switch leadership?.followers[index].readLeaseState.decideOnLease(
            acknowledged: follower.acknowledged, last: last, sentAt: reply.sentAt, settings, at: now)
        {
        case .grant?: grantReadLease(at: index, answering: reply, now, &output)
        case .needsTrialEntry? where proposalCapacity > 0 && !refusesWrites:
            propose([.noOperation], now, &output)
            leadership?.followers[index].readLeaseState.startTimingAcknowledgement(last.next, acknowledged: follower.acknowledged, at: now)
        case .needsTrialEntry?, .refuse?, nil: break
        }
    }

    private mutating func grantReadLease(at index: Int, answering reply: HeartbeatReply, _ now: Instant, _ output: inout Output) {
        guard let followers = leadership?.followers else { return }
        let node = followers[index].node
        let ends = followers.filter { $0.node != node && isVoter($0) }.compactMap(\.grantedLeaseEnd)
        guard let span = settings.readLease(from: now, otherGrants: ends, followersForQuorum: otherVotesNeeded) else { return }
        recordReadLease(at: index, until: now + settings.grantDuration(for: span))
        guard let slot = leadership?.followers[index].readLeaseState.requiredSlotForLease else { return }
        send(.readGrant(ReadGrant(ballot: reply.ballot, probe: reply.probe, lease: span, requiredSlot: slot)), to: node, &output)
    }

    /// Records that a follower was granted a read lease. Until `end`, writes wait for that follower's acknowledgement, and this leader
    /// promises no other ballot.
    mutating func recordReadLease(at index: Int, until end: Instant) {
        guard let ballot = leads else { return }
        let horizon: Slot = horizon
        leadership?.followers[index].readLeaseState.recordGrant(until: end, horizon: horizon)
        grantedLease.extend(for: ballot, until: end)
    }

    /// Ends the read leases that must have expired, so that writes no longer wait for their holders.
    mutating func expireReadLeases(_ now: Instant, _ output: inout Output) {
        guard now >= leadership?.firstReadLeaseEnd ?? .distantFuture, let followers = leadership?.followers else { return }
        let acknowledged = acknowledgedByQuorum(of: chosen.configurationGoverning(chosenUpTo.next))
        for (index, follower) in followers.enumerated() where now >= follower.readLeaseState.endsAt ?? .distantFuture {
            leadership?.followers[index].readLeaseState.endExpiredLease(hasHeldUpWrites: follower.acknowledged < acknowledged, at: now)
        }
        advanceChosenIndex(now, &output)
    }

    // MARK: A follower with a read lease

    mutating func handle(_ message: ReadGrant, in envelope: Envelope, _ now: Instant) {
        guard message.ballot == promised, message.ballot == acceptor.ballot, message.ballot.node == envelope.from.node else { return }
        guard usesLeases, message.probe <= now, message.probe >= tableFreshness.ignoresProbesBefore ?? message.probe else {
            return
        }
        guard envelope.configuration == configuration?.number, !isChangeInFlight else { return }
        guard acceptor.acceptedUpTo >= message.requiredSlot, chosenUpTo.next >= acceptor.ballotFirstSlot else { return }
        let end = message.probe + message.lease
        acceptor.readLease = HeldReadLease(
            firstGrantProbe: acceptor.readLease?.firstGrantProbe ?? message.probe, endsAt: max(acceptor.readLease?.endsAt ?? end, end))
    }

    /// When this follower's read lease ends. Nil if it has none, or no table to read.
    var readLeaseEnd: Instant? {
        guard let lease = acceptor.readLease, isBootstrapped, catchUp.snapshot == nil, applyProgress.hasReplayedLog else { return nil }
        return lease.endsAt
    }

    /// If this follower holds a read lease, sends its acknowledgement directly to the other followers, which wait for it. Going through the
    /// leader would take half a round trip longer.
    func shareAcknowledgement(_ message: Accepted, backedBy durable: DurableClaim, _ output: inout Output) {
        guard acceptor.readLease != nil else { return }
        for memberID in otherMemberIDs where memberID.node != acceptor.ballot.node && !memberID.incarnation.isWitness {
            send(.accepted(message), backedBy: durable, to: memberID.node, &output)
        }
    }
}
