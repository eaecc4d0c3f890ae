import DecreeInvariants

/// Replaces the table when the slots that this replica lacks are compacted (docs/internals/snapshots.md). Meanwhile this
/// replica votes as usual, applies nothing, and does not become a candidate.
extension Group {
    /// The current request for the snapshot that this replica waits for. Nil if it needs none, or knows no peer to ask.
    package var snapshotNeeded: RequiredSnapshot? {
        guard let awaited = catchUp.snapshot, let peer = awaited.peer ?? snapshotSource else { return nil }
        return RequiredSnapshot(peer: peer, atLeast: awaited.atLeast, replayThrough: log.start.previous)
    }

    mutating func switchToSnapshot(atLeast slot: Slot, from peer: NodeID, _ now: Instant) {
        invariant(leadership == nil, "a leader has everything that was chosen before it")
        guard catchUp.snapshot == nil else { return }
        candidacy = nil
        catchUp.cancelFetch()
        catchUp.awaitSnapshot(atLeast: slot, from: liveFollower ?? peer, at: now)
    }

    /// Requests a snapshot, because the group has added this replica as a learner. The ledger must first have stored that this replica is
    /// not a member. Otherwise the snapshot could record it as bootstrapped, and the older write would then undo that.
    ///
    /// The snapshot must include the configuration that added this replica, so wait until a leader or candidate reports such a slot.
    mutating func joinAsLearner(_ members: [Configuration.Member], in envelope: Envelope, _ now: Instant) {
        guard catchUp.snapshot == nil, !durability.isStagePending, let joinPoint = bootstrap.joinPoint,
            joinPoint.configuration >= envelope.configuration
        else { return }
        let follower = members.first {
            $0.isVoter && !$0.isWitness && $0.node != joinPoint.sender && peers[$0.node]?.incarnation == $0.incarnation
        }
        let source = isWitness ? joinPoint.sender : follower?.node ?? envelope.from.node
        catchUp.awaitSnapshot(atLeast: max(joinPoint.slot, appliedUpTo.next), from: source, at: now)
        nextIntroductionAt = now
    }

    /// Asks the driver for the needed snapshot, only once. The driver then tries one peer after the other.
    mutating func requestSnapshot(_ now: Instant, _ output: inout Output) {
        guard let awaited = catchUp.snapshot, !awaited.isRequested,
            awaited.peer != nil || liveFollower != nil || now >= catchUp.snapshotDeadline(settings), let need = snapshotNeeded
        else { return }
        catchUp.snapshotRequested(from: need.peer)
        output.snapshotWanted = need
        output.notices.append(.snapshotNeeded(atLeast: need.atLeast))
    }

    /// Stops waiting for a snapshot that no peer can provide, if this is a voter whose table can continue from the log. The only replica
    /// that was ahead may be down, and all others may be waiting too. An election then recovers the missing slots from what a quorum has
    /// accepted, as after a restart.
    mutating func continueWithoutSnapshot(_ now: Instant) {
        guard isVoter, !isWitness, now >= electionTimer.leaderTimeoutAt(settings) else { return }
        if queuedForApplyUpTo >= log.start.previous { catchUp.stopAwaitingSnapshot() }
    }

    private var liveFollower: NodeID? {
        otherMemberIDs.first { memberID in
            guard memberID.node != electionTimer.leader, let peer = peers[memberID.node] else { return false }
            // Count a peer as up only if it has answered this process's handshake. Its stored record may date from an earlier process.
            return peer.incarnation == memberID.incarnation && (peer.hasAnsweredHandshake || !handshake.isRequired)
        }?.node
    }

    /// The peer to ask for a snapshot. A follower is preferred, since the leader has other work.
    private var snapshotSource: NodeID? {
        let nodes = isBootstrapped ? otherMemberIDs.map(\.node) : bootstrap.otherFirstMembers
        return liveFollower ?? nodes.first { $0 != electionTimer.leader } ?? nodes.first
    }

    /// Adopts an installed snapshot. The ledger has already recorded it in a transaction of its own, so there is nothing to write.
    mutating func adoptSnapshot(_ snapshot: InstalledSnapshot, _ now: Instant, _ output: inout Output) {
        let end = snapshot.appliedUpTo
        guard end > appliedUpTo || catchUp.snapshot != nil && end == appliedUpTo else { return }
        invariant(leadership == nil, "a replica that awaits a snapshot does not lead")
        invariant(end >= snapshot.slot, "rows are applied after a snapshot, not before it")
        candidacy = nil
        catchUp.cancelFetch()
        for adopted in chosen.install(snapshot) { peers.addPeers(adopted.configuration) }
        settings.alpha = chosen.alpha
        durability.snapshotInstalled(upTo: end, chosenUpTo: chosenUpTo)
        applyProgress.advance(to: end, at: now)
        tableFreshness.recordApplied(upTo: end)
        output.notices.append(.snapshotInstalled(snapshot.slot))
        // If slots are missing between the installed snapshot and the entries in memory, wait for a newer snapshot.
        guard end >= log.start.previous else { return catchUp.awaitSnapshot(atLeast: log.start.previous, at: now) }
        catchUp.stopAwaitingSnapshot()
        log.drop(before: end.next)
        finishJoining(as: snapshot.membership, now, &output)
        acceptChosenSlots(now, &output)
        if let leader = electionTimer.leader {
            fetchMissingSlots(announcedChosenUpTo: acceptor.announcedChosenUpTo, from: leader, now, &output)
        }
    }

    /// Makes a learner a member after its first snapshot. A voter that lost its state must not rejoin, so it stays a non-member.
    private mutating func finishJoining(as membership: Membership, _ now: Instant, _ output: inout Output) {
        guard membership.stage == .bootstrapped, stage == .notMember, !durability.isStagePending else { return }
        guard let member = chosen.newestConfiguration?.member(identity.node), member.memberID == identity.memberID, !member.isVoter else {
            return enterStage(.notMember, genesis: membership.genesis, now, &output)
        }
        bootstrap.membership = membership
        electionTimer.reset(at: now)
        for memberID in otherMemberIDs { sendIntroduction(to: memberID.node, wantsAnswer: true, &output) }
        output.notices.append(.joined)
    }
}
