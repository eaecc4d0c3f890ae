/// Heartbeats. They announce what is chosen, renew the lease, reveal lost messages, and tell a follower how fresh its table is.
extension Group {
    mutating func tickLeadership(_ now: Instant, mayHandOver: Bool = true, _ output: inout Output) {
        guard let current = leadership else { return }
        if let oldestWriteAt, now - oldestWriteAt > settings.stallLimit {
            return giveUp(.ledgerStalled(now - oldestWriteAt), now, &output)
        }
        if let applyingSince, now - applyingSince > settings.stallLimit {
            return giveUp(.tableStalled(now - applyingSince), now, &output)
        }
        let heardAt = max(confirmedAt ?? current.since, current.since)
        if now - heardAt > settings.electionTimeout * 2, heardAt != .distantFuture {
            return stepDown(.noQuorum(now - heardAt), now, &output)
        }
        if mayHandOver || current.transfer != nil { tickHandover(now, &output) }
        tickConfiguration(now, &output)
        tickLevel(now, &output)
        if now >= current.nextHeartbeat { sendHeartbeats(now, &output) }
    }

    /// Asks a quorum at once for the proof of leadership that a read waits for, unless a heartbeat has just left.
    mutating func confirm(_ now: Instant, _ output: inout Output) {
        guard let leadership, leadership.heartbeatAt < now else { return }
        sendHeartbeats(now, &output)
    }

    private mutating func sendHeartbeats(_ now: Instant, _ output: inout Output) {
        guard let current = leadership else { return }
        let isIdle = !hasOpenProposals && current.isReady && current.progress.allSatisfy { now - $0.sentAt > settings.idleAfter }
        let interval = isIdle ? settings.heartbeatInterval * 2 : settings.heartbeatInterval
        leadership?.nextHeartbeat = settings.nextHeartbeat(of: identity.incarnation, after: now, interval)
        leadership?.heartbeatAt = now
        let offer = offerQuiescence(now)
        let holds = leaseHolds(at: now)
        let confirmed = confirmedAt
        if current.isReady, let confirmed {
            // A leader probes itself. Everything acknowledged while it certainly led is within its chosen index.
            freshness.note(probe: holds ? now : min(confirmed, now), needs: chosenUpTo, appliedUpTo: appliedUpTo)
        }
        for index in current.progress.indices {
            let peer = current.progress[index]
            let isProven = confirmed.map { $0 >= peer.waitingSince } ?? false
            if isProven { leadership?.progress[index].waitingProbe = nil }
            let isOfThisLife = current.isReady && peer.probeBoot == peers[peer.node]?.boot
            let probe = holds ? peer.probe : isProven ? peer.waitingProbe : nil
            send(
                .heartbeat(
                    Heartbeat(
                        ballot: current.ballot, ballotFirst: current.first, chosenUpTo: chosenUpTo, sentAt: now,
                        lease: settings.leasedReads ? settings.lease : .zero,
                        lastAcknowledged: peer.acknowledged >= current.first
                            ? Acknowledgement(ballot: current.ballot, upTo: peer.acknowledged) : .none,
                        answeredProbe: isOfThisLife ? probe : nil, quiescenceOffer: offer, storedByAll: storedByAll)),
                to: peer.node, &output)
        }
    }

    mutating func handle(_ message: Heartbeat, from leader: NodeID, _ now: Instant, _ output: inout Output) {
        guard follow(message.ballot, first: message.ballotFirst, leader: leader, now, &output) else { return }
        if message.lastAcknowledged.ballot == acceptance.ballot, message.lastAcknowledged.upTo > acceptance.upTo {
            return loseMembership(
                .olderCopy(.acknowledgement(message.lastAcknowledged.upTo), rememberedBy: leader), now, &output)
        }
        if message.lease > .zero { grant.extend(for: message.ballot, until: now + settings.grantSpan(for: message.lease)) }
        learn(chosenUpTo: message.chosenUpTo, now, &output)
        fetchWhatIsMissing(message.chosenUpTo, from: leader, now, &output)
        acknowledgeWhatCameOtherwise(now, &output)
        askForWhatWasDropped(from: leader, now, &output)
        if let probe = message.answeredProbe { freshness.note(probe: probe, needs: message.chosenUpTo, appliedUpTo: appliedUpTo) }
        announcedStored = message.storedByAll ?? .none
        takeOffer(in: message, from: leader)
        send(
            .heartbeatReply(
                HeartbeatReply(
                    ballot: message.ballot, sentAt: message.sentAt, acknowledgement: acknowledgement, chosenUpTo: chosenUpTo,
                    appliedUpTo: appliedUpTo, probe: now, hasRoom: hasRoom, supportedLevel: settings.supportedLevel,
                    reach: UInt8(clamping: reach), isQuiescent: quiescence != nil, storedUpTo: storedUpTo)),
            to: leader, &output)
    }

    /// Acknowledges what came by snapshot or fetch before the first message of this ballot. Otherwise the leader takes it for missing, and
    /// may no longer hold it in memory to send it.
    private mutating func acknowledgeWhatCameOtherwise(_ now: Instant, _ output: inout Output) {
        guard acknowledgement.ballot != acceptance.ballot, chosenUpTo >= acceptance.first else { return }
        if !pendingClaims.holdsAcceptance(at: acceptance.ballot) { holdAcceptance(now, &output) }
    }

    mutating func handle(_ message: HeartbeatReply, from life: Life, _ now: Instant, _ output: inout Output) {
        guard let current = leadership, message.ballot == current.ballot, let index = current.index(of: life) else { return }
        // Replies to heartbeats from before `since` do not count for the lease. A reply from the future would be a forgery or a bug.
        guard message.sentAt >= current.since, message.sentAt <= now else { return }
        var peer = current.progress[index]
        let wasSilent = peer.repliedAt.map { now - $0 > settings.electionTimeout * 2 } ?? false
        if wasSilent { peer.currentSince = nil }
        peer.echoed = max(peer.echoed ?? message.sentAt, message.sentAt)
        peer.repliedAt = now
        peer.appliedUpTo = max(peer.appliedUpTo, message.appliedUpTo)
        peer.storedUpTo = message.storedUpTo ?? .none
        peer.hasRoom = message.hasRoom
        peer.supportedLevel = message.supportedLevel
        // After a restart of its machine, the peer's clock may have started anew.
        let boot = peers[life.node]?.boot ?? .unknown
        if peer.probeBoot != boot { peer.waitingProbe = nil }
        if peer.probeBoot != boot || peer.probe.map({ message.probe > $0 }) ?? true {
            peer.probe = message.probe
            peer.probeBoot = boot
        }
        if peer.waitingProbe == nil {
            peer.waitingProbe = message.probe
            peer.waitingSince = now
        }
        leadership?.progress[index] = peer
        if message.acknowledgement.ballot == current.ballot { note(acknowledged: message.acknowledgement.upTo, at: index, now) }
        remember(message.acknowledgement, of: life)
        noteCurrency(index, now)
        note(reach: Int(message.reach), at: index, now)
        noteQuiescence(in: message, at: index, now)
        advanceChosen(now, &output)
        if wasSilent || lostSomething(index, sentAt: message.sentAt, now) { resend(index, now, &output) } else { pump(index, now, &output) }
    }

    /// Whether a message was lost. This is so if two heartbeats that left after the last `accept` came back, and the acknowledgement has
    /// not moved within the peer's timeout.
    private mutating func lostSomething(_ index: Int, sentAt: Instant, _ now: Instant) -> Bool {
        guard let peer = leadership?.progress[index] else { return false }
        guard peer.acknowledged.next < peer.next, sentAt > peer.sentAt else {
            leadership?.progress[index].seenAcknowledged = nil
            return false
        }
        leadership?.progress[index].seenAcknowledged = peer.seenAcknowledged == peer.acknowledged ? nil : peer.acknowledged
        return peer.seenAcknowledged == peer.acknowledged && now - peer.oldestAt >= peer.timeout.span
    }
}
