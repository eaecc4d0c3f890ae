/// Heartbeats announce what is chosen, renew the lease, reveal lost messages, and tell a follower how fresh its table is.
extension Group {
    mutating func tickLeadership(_ now: Instant, mayHandOver: Bool = true, hasManyActiveLeaders: Bool = false, _ output: inout Output) {
        expireReadLeases(now, &output)
        guard let current = leadership else { return }
        let stallLimit = settings.stallLimit + settings.backoffExtraTime
        if let stall = ledgerStall(at: now), stall > stallLimit { return resign(.ledgerStalled(stall), now, &output) }
        // If this leader's table has stopped applying entries, resign only if a follower has applied more. Otherwise all replicas are busy
        // with the same slow entry.
        if let since = applyProgress.busySince, now - since > stallLimit,
            current.followers.contains(where: {
                canLead($0) && $0.isAhead(of: applyProgress.appliedUpTo, for: settings.stallLimit / 2, at: now)
            })
        {
            return resign(.tableStalled(now - since), now, &output)
        }
        let heardAt = max(quorumConfirmedAt ?? current.repliesCountFrom, current.repliesCountFrom)
        if heardAt > current.repliesCountFrom, heardAt > now - settings.baseElectionTimeout { electionTimer.resetExtraQuorumWait() }
        // On a node that leads many active groups, wait longer before stepping down for lack of a quorum. The replies may just be waiting
        // in this node's queue, and an election would only add load.
        let silenceMax =
            settings.baseElectionTimeout * 2 * max(hasManyActiveLeaders ? 5 : 1, largeEntryTimeoutFactor()) + settings.backoffExtraTime
        if now - heardAt > silenceMax + electionTimer.extraQuorumWait, heardAt != .distantFuture {
            return stepDown(.noQuorum(now - heardAt), now, &output)
        }
        if mayHandOver || current.handover != nil { tickHandover(now, &output) }
        tickConfiguration(now, &output)
        tickFeatureLevel(now, &output)
        if now >= current.nextHeartbeatTime { sendHeartbeats(now, hasManyActiveLeaders: hasManyActiveLeaders, &output) }
    }

    /// The multiplier for failure detection timeouts. It exceeds 1 during back-off, and while large entries are in flight.
    func timeoutFactor(expecting byteCount: Int = 0) -> Int64 {
        max(settings.timeoutBackoffFactor, largeEntryTimeoutFactor(expecting: byteCount))
    }

    private func largeEntryTimeoutFactor(expecting byteCount: Int = 0) -> Int64 {
        Int64(min(1 + (log.largeEntryByteCount + byteCount) / Settings.largeEntryBytesMin, 10))
    }

    /// Sends heartbeats now, unless some have just been sent. Their replies renew a lapsed lease, and advance `quorumConfirmedAt`.
    mutating func confirmLeadership(_ now: Instant, _ output: inout Output) {
        if let end = leaseEnd, end <= now { leadership?.leaseDurations.recordLapse(at: end) }
        if let sentAt = leadership?.lastHeartbeatTime, sentAt < now { sendHeartbeats(now, &output) }
    }

    /// Discards this replica's leases and its table's staleness bound after a machine pause: the clock stood still, and another leader may
    /// have been elected. Leases that this replica has granted to others just last longer than needed, which does no harm.
    mutating func machinePauseDetected(_ now: Instant) {
        let since = now + TimeSpan(nanoseconds: 1)
        tableFreshness = TableFreshness(ignoresProbesBefore: since)
        acceptor.readLease = nil
        leadership?.invalidateLease(before: since)
    }

    /// Sends a heartbeat to each follower. `longGrant` asks them to start no election for that long, if it exceeds the usual lease.
    mutating func sendHeartbeats(
        _ now: Instant, hasManyActiveLeaders: Bool = false, askingFor longGrant: TimeSpan? = nil, _ output: inout Output
    ) {
        guard let current = leadership else { return }
        let isIdle = !hasUnchosenProposals && current.isReadyForReads && current.hasSentNoEntries(for: settings.idleThreshold, at: now)
        let interval = settings.heartbeatInterval * (hasManyActiveLeaders ? max(3, settings.timeoutBackoffFactor) : isIdle ? 2 : 1)
        let next = settings.nextHeartbeatTime(of: identity.incarnation, after: now, interval)
        if let notice = leadership?.updateWritePauses(at: now, settings) { output.notices.append(notice) }
        leadership?.heartbeatSent(at: now, next: next)
        let offer = offerQuiescence(now)
        let holdsLease = leaseHolds(at: now)
        let confirmed = quorumConfirmedAt
        let horizon: Slot = horizon
        // Ask for the longest lease if shared heartbeats are to renew it, if the node is overloaded, or if read leases depend on it. They
        // do where a quorum needs more than one follower.
        let isFull =
            offer != nil || hasManyActiveLeaders || settings.timeoutBackoffFactor > 1
            || settings.reads == .everywhere && otherVotesNeeded > 1
        let wanted: TimeSpan =
            !usesLeases
            ? .zero : isFull ? settings.lease : current.leaseDurations.shortestSufficientDuration(interval: interval, settings)
        let lease =
            leadership?.leaseDurations.recordRequestedDuration(for: wanted, at: now, lastAskedAt: current.lastHeartbeatTime, settings)
            ?? .zero
        // The leader trusts its lease only for the duration `lease`. Asking for more just keeps the followers from starting an election.
        let longest = longGrant ?? settings.lease * timeoutFactor()
        let askedLease = longest > settings.lease ? longest : lease
        if current.isReadyForReads, let confirmed {
            // Update the staleness bound of the leader's own table. All writes acknowledged up to the last moment at which it certainly led
            // are in slots up to `horizon`.
            tableFreshness.record(
                probe: holdsLease ? now : min(confirmed, now), requiredSlot: horizon, appliedUpTo: applyProgress.appliedUpTo)
        }
        for (index, follower) in current.followers.enumerated() {
            let boot = peers[follower.node]?.boot
            // A follower accepts the echo only if it still follows this ballot. So it confirms the leader itself, if the two are a quorum.
            let isConfirmed = holdsLease || makesQuorum(with: follower.memberID)
            let probe = leadership?.followers[index].takeProbeToEcho(
                of: boot, quorumConfirmedAt: confirmed, needsNoConfirmation: isConfirmed)
            let acknowledged = Acknowledgement(ballot: current.ballot, upTo: follower.acknowledged)
            // When offering quiescence, announce the true chosen index, since a follower accepts once it has applied up to that index.
            let announcedChosenUpTo = offer == nil ? follower.window.chosenIndexToAnnounce(of: chosenUpTo, in: log) : chosenUpTo
            let message = Heartbeat(
                ballot: current.ballot, ballotFirstSlot: current.firstSlot, chosenUpTo: announcedChosenUpTo, sentAt: now,
                lease: askedLease,
                lastAcknowledged: acknowledged.upTo >= current.firstSlot ? acknowledged : .none,
                echoedProbe: current.isReadyForReads ? probe : nil, quiescenceOffer: offer, storedByAllUpTo: storedByAllUpTo,
                horizon: horizon)
            send(.heartbeat(message), to: follower.node, &output)
        }
    }

    mutating func handle(_ message: Heartbeat, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard tryFollowLeader(message.ballot, first: message.ballotFirstSlot, leader: leader, now, &output) else { return }
        if message.lastAcknowledged.ballot == acceptor.ballot, message.lastAcknowledged.upTo > acceptor.acceptedUpTo {
            return loseMembership(.olderCopy(.acknowledgement(message.lastAcknowledged.upTo), rememberedBy: leader), now, &output)
        }
        if message.lease > .zero { grantedLease.extend(for: message.ballot, until: now + settings.grantDuration(for: message.lease)) }
        // The leader may use leases although this node's read mode has none. A longer request may only be meant to hold off elections.
        if message.lease > .zero, message.lease <= settings.lease { recordGrants(now, &output) }
        learnChosenIndex(upTo: message.chosenUpTo, now)
        fetchMissingSlots(announcedChosenUpTo: message.chosenUpTo, from: leader, now, &output)
        // Acknowledge slots that came by snapshot or fetch too, since the leader may no longer have them in memory to resend.
        if chosenUpTo >= acceptor.ballotFirstSlot { ensureAcknowledgement(now, &output) }
        requestDroppedEntries(from: leader, now, &output)
        if let probe = message.echoedProbe { tableFreshness.record(probe: probe, requiredSlot: message.horizon, appliedUpTo: appliedUpTo) }
        announcedStoredUpTo = message.storedByAllUpTo ?? .none
        if let lease = acceptor.readLease, now >= lease.endsAt + settings.lease { acceptor.readLease = nil }
        if let offer = message.quiescenceOffer, heartbeatID != nil, appliedUpTo == message.chosenUpTo {
            quiescence = .follows(leader, offer)
        }
        let reply = HeartbeatReply(
            ballot: message.ballot, sentAt: message.sentAt, acknowledgement: durability.acknowledgement, chosenUpTo: chosenUpTo,
            appliedUpTo: appliedUpTo, probe: now, hasFreeSpace: hasFreeSpace, supportedLevel: settings.supportedLevel,
            connectedVoterCount: UInt8(clamping: connectedVoterCount),
            isQuiescent: quiescence != nil, storedUpTo: storedUpTo, syncTime: reportedSyncTime(at: now),
            withholdsGrant: grantRecord != .durable)
        send(.heartbeatReply(reply), to: leader, &output)
    }

    mutating func handle(_ message: HeartbeatReply, from memberID: MemberID, _ now: Instant, _ output: inout Output) {
        guard message.ballot == leadership?.ballot, let index = leadership?.index(of: memberID) else { return }
        // Ignore replies to heartbeats sent before the election or a machine pause. A send time in the future would be a forgery or a bug.
        guard let since = leadership?.repliesCountFrom, message.sentAt >= since, message.sentAt <= now else { return }
        let wasSilent = leadership?.followers[index].hasGoneSilent(at: now, settings) == true
        let boot = peers[memberID.node]?.boot ?? .unknown
        let ownReach = connectedVoterCount
        let confirmedBefore = quorumConfirmedAt
        let lease = message.withholdsGrant ? .zero : leadership?.leaseDurations.span(askedAt: message.sentAt) ?? .zero
        leadership?.followers[index].record(message, lease: lease, boot: boot, settings, at: now)
        if quorumConfirmedAt != confirmedBefore { leadership?.leaseDurations.recordRenewal(after: now - message.sentAt, at: now, settings) }
        // Limit a learner's lag to α slots, since it is promoted to voter only when it is that close to the leader.
        let lagMax = chosen.isVoter(memberID) ? .max : settings.alpha
        if settings.throttlesWritesForCatchUp {
            leadership?.followers[index].catchUpThrottle.updateWriteTimeShare(
                leader: applyProgress.appliedUpTo, follower: message.appliedUpTo, lagMax: lagMax, at: now)
        }
        leadership?.followers[index].updateLagAndConnectivity(
            leaderApplied: applyProgress.appliedUpTo, leaderConnectivity: ownReach, settings, at: now)
        record(message.acknowledgement, of: memberID, at: index, now)
        renewReadLease(at: index, answering: message, now, &output)
        recordQuiescenceReply(in: message, at: index, now)
        advanceChosenIndex(now, &output)
        if wasSilent || leadership?.followers[index].window.detectLoss(heartbeatSentAt: message.sentAt, at: now) == true {
            resendAfterStall(at: index, now, &output)
        }
        replicate(to: index, now, &output)
    }
}
