import DecreeInvariants

/// Sends messages, decides which received ones count, and runs the `Handshake`.
extension Group {
    func send(_ message: ImmediateMessage, to node: NodeID, _ output: inout Output) { appendEnvelope(message.message, to: node, &output) }

    /// Sends `prepare`, `promise`, `accepted` or `mark`. These depend on a ledger write, and `durable` proves that it is synced.
    func send(_ message: Message, backedBy durable: DurableClaim, to node: NodeID, _ output: inout Output) {
        invariant(durable.claim.permitsSending(message), "a message that rests on a write leaves with that write's claim")
        appendEnvelope(message, to: node, &output)
    }

    private func appendEnvelope(_ message: Message, to node: NodeID, _ output: inout Output) {
        let peer = peers[node]
        let receiver = ReplicaIdentity(node: node, incarnation: peer?.incarnation ?? .unknown, boot: peer?.boot ?? .unknown)
        output.messages.append(
            Envelope(from: identity, to: receiver, configuration: chosen.newestConfiguration?.number ?? 0, message: message))
    }

    /// Whether to handle an envelope: it must be addressed to this incarnation and boot, and come from a sender whose messages count.
    mutating func validateEnvelope(_ envelope: Envelope, _ now: Instant, _ output: inout Output) -> Bool {
        let sender = envelope.from
        guard envelope.to.node == identity.node, sender.node != identity.node, sender.incarnation != .unknown,
            !detectRollback(envelope, now, &output)
        else { return false }
        let newest = peers.newerConfiguration ?? chosen.newestConfiguration
        let isKnown = chosen.isMember(sender.memberID) || peers.newerConfiguration?.names(sender.memberID) ?? false
        // Accept messages from a member that has been replaced, since open slots may still need its votes. Replies still go to the new
        // incarnation on that node.
        let hasOtherIncarnation = newest?.member(sender.node).map { $0.incarnation != sender.incarnation } ?? false
        if case .introduction(let message) = envelope.message {
            guard hasOtherIncarnation || isBootstrapped && !isKnown else { return validateEnvelope(message, in: envelope, now, &output) }
            // Record the sender as a replica that could be added, unless it still considers itself a member.
            if message.stage == .bootstrapping || message.stage == .notMember {
                peers.record(newcomer: sender, supporting: message.supportedLevel)
            }
            return true
        }
        let isForMe =
            (envelope.to.incarnation == .unknown || envelope.to.incarnation == identity.incarnation)
            && (envelope.to.boot == .unknown && !identity.boot.hasRandomPart || envelope.to.boot == identity.boot)
        guard isBootstrapped, isForMe, isKnown, hasOtherIncarnation || peers.acceptSenderBoot(sender) else {
            // Answer with an introduction, so that the sender can address its next messages correctly, and either side learns if it is no
            // longer a member. Introductions themselves are never answered this way, so this can't loop.
            let mayJoin = bootstrap.recordJoinPoint(envelope) && catchUp.snapshot == nil
            sendIntroduction(
                to: sender.node, wantsAnswer: mayJoin || isBootstrapped && !isKnown && envelope.configuration > newest?.number ?? 0, &output
            )
            return false
        }
        return ensureHandshake(with: sender.node, now, &output)
    }

    // MARK: This replica's own start

    /// Returns true, and stops voting for good, if the sender remembers more of this replica than the ledger holds (a rollback).
    private mutating func detectRollback(_ envelope: Envelope, _ now: Instant, _ output: inout Output) -> Bool {
        guard envelope.to.incarnation == identity.incarnation,
            let evidence = handshake.rollbackEvidence(in: envelope, promised: promised, chosenUpTo: chosenUpTo, log: log)
        else { return false }
        loseMembership(.olderCopy(evidence, rememberedBy: envelope.from.node), now, &output)
        // Take the group's feature level from this message, since the peer's other messages are ignored. This node still needs the level to
        // know which client commands are allowed.
        if case .introduction(let message) = envelope.message, message.stage == .bootstrapped {
            bootstrap.recordFeatureLevel(of: envelope.from.node, from: message)
        }
        return true
    }

    /// Returns whether the startup handshake allows handling messages from `sender`: it has answered, and every other peer has answered or
    /// timed out. If `sender` has not answered, asks it again.
    private mutating func ensureHandshake(with sender: NodeID, _ now: Instant, _ output: inout Output) -> Bool {
        guard handshake.isRequired else { return true }
        guard peers[sender]?.hasAnsweredHandshake == false else { return now >= handshake.endsAt(with: peers) }
        sendIntroduction(to: sender, wantsAnswer: true, &output)
        return false
    }

    var handshakeDueAt: Instant { handshake.isRequired && !peers.haveAllAnsweredHandshake ? nextIntroductionAt : .distantFuture }

    /// A bootstrapped replica introduces itself until every peer has answered.
    mutating func tickHandshake(_ now: Instant, _ output: inout Output) {
        guard now >= handshakeDueAt else { return }
        peers.removeAll(except: otherMemberIDs.map(\.node))
        nextIntroductionAt = now + handshake.retryInterval(at: now, settings)
        for peer in peers.peerList where !peer.hasAnsweredHandshake { sendIntroduction(to: peer.node, wantsAnswer: true, &output) }
    }

    // MARK: Peers' starts

    /// Does the startup `Handshake` for a member's introduction. Returns false if the introduction has to be ignored: it comes from an
    /// earlier process of the peer than the remembered one, or from an older copy of its directory.
    private mutating func validateEnvelope(_ message: Introduction, in envelope: Envelope, _ now: Instant, _ output: inout Output) -> Bool {
        let sender = envelope.from
        // Until it is bootstrapped, a replica does not know the members, so it accepts any sender as a peer.
        if !isBootstrapped { peers.addPeers([sender.node]) }
        guard let known = peers[sender.node] else { return false }
        if envelope.to.boot == identity.boot {
            if message.rememberedVotes != nil { peers.recordHandshakeAnswer(sender.node) }
        } else if handshake.isRequired, !message.wantsAnswer, known.pendingBoot == .unknown {
            sendIntroduction(to: sender.node, wantsAnswer: false, &output)
        }
        guard sender.boot.hasRandomPart || known.boot.hasRandomPart else { return peers.acceptSenderBoot(sender) }
        let isFirst = known.incarnation != sender.incarnation || known.boot == .unknown
        if !isFirst, sender.boot == known.boot { return true }
        // Accept a different boot only if its start count is higher: equal counts mean two copies of one directory. Also refuse a boot
        // without a random part, which comes from an older release that can't open newer files.
        guard isFirst || sender.boot > known.boot && sender.boot.count > known.boot.count else {
            if message.wantsAnswer { sendIntroduction(to: sender.node, wantsAnswer: false, &output) }
            return false
        }
        // Store the peer's new boot only once the peer has answered a message addressed to its old one. That proves that its ledger knows
        // the old boot, and was not rolled back.
        if isFirst || !message.wantsAnswer, let memory = peers.beginStoringBoot(sender) {
            write(peers: [memory], now, &output)
            durability.holdUntilSynced(.storePeerBoot(sender))
        }
        return true
    }

    mutating func handleDurablePeerBoot(_ replica: ReplicaIdentity, _ now: Instant, _ output: inout Output) {
        guard peers.finishStoringBoot(replica) else { return }
        if replica.node == preferredLeader { leadershipBackoff.forgetHandovers() }
        sendIntroduction(to: replica.node, wantsAnswer: false, &output)
        scheduleEarlyHeartbeat(now)
    }
}
