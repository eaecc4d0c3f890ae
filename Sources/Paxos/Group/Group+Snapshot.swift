/// A snapshot that this replica waits for, to replace its table.
struct AwaitedSnapshot: Hashable, Sendable {
    /// An older snapshot is of no use.
    var atLeast: Slot
    let since: Instant
    /// A peer that is known to be there. Nil after a start, until a peer has sent something.
    var peer: NodeID?
    var isAsked = false

    /// When to ask any peer, if none has sent something by then. Nil once the snapshot has been asked for.
    func deadline(_ settings: Settings) -> Instant? { isAsked ? nil : since + settings.electionTimeout }
}

/// Replaces the table where no log holds any more what this replica lacks (docs/protocol.md, "Catching up by snapshot"). Meanwhile this
/// replica votes as usual, applies nothing, and does not become a candidate.
extension Group {
    /// The snapshot that this replica waits for, as it would ask for it now.
    package var awaitsSnapshot: SnapshotNeed? {
        guard let awaited, let peer = awaited.peer ?? anyPeer else { return nil }
        return SnapshotNeed(peer: peer, atLeast: awaited.atLeast, replayThrough: log.start.previous)
    }

    mutating func awaitSnapshot(atLeast slot: Slot, askingFirst peer: NodeID, _ now: Instant, _ output: inout Output) {
        invariant(leadership == nil, "a leader has everything that was chosen before it")
        guard awaited == nil else { return }
        fetching = nil
        candidacy = nil
        awaited = AwaitedSnapshot(atLeast: slot, since: now, peer: heardFollower ?? peer)
    }

    /// Asks for a snapshot, because the group has given this life a place as a learner. It waits until the ledger says that this replica is
    /// not a member. Otherwise the snapshot could record it as bootstrapped, and the older write would then undo that.
    mutating func join(askingFirst peer: NodeID, _ now: Instant, _ output: inout Output) {
        guard awaited == nil, !pendingClaims.holdsStage else { return }
        awaited = AwaitedSnapshot(atLeast: appliedUpTo.next, since: now, peer: peer)
        bootstrap.nextIntroduction = now
    }

    /// Asks for a snapshot once. The driver then goes from peer to peer by itself.
    mutating func askForSnapshot(_ now: Instant, _ output: inout Output) {
        guard let current = awaited, !current.isAsked else { return }
        if current.peer == nil {
            guard heardFollower != nil || now >= current.since + settings.electionTimeout else { return }
            let peer = anyPeer
            awaited?.peer = peer
        }
        guard let need = awaitsSnapshot else { return }
        awaited?.isAsked = true
        output.snapshotWanted = need
        output.notices.append(.awaitsSnapshot(atLeast: need.atLeast))
    }

    /// The only replica that knew more may be gone, and all others may wait like this one. An election recovers the slots from what a quorum has
    /// accepted. So a voter whose table can go on from the log stops waiting, as it would by a restart.
    mutating func goOnWithoutSnapshot(_ now: Instant) {
        guard isBootstrapped, isVoter, !isWitness, now >= leaderContact.at + settings.electionTimeout else { return }
        if handedUpTo >= log.start.previous { awaited = nil }
    }

    private var heardFollower: NodeID? {
        otherLives.first { life in
            guard life.node != leaderContact.leader, let peer = peers[life.node] else { return false }
            // What is remembered of a peer may be old, so it must have answered this start.
            return peer.incarnation == life.incarnation && (peer.isSettled || !drawsNumbers)
        }?.node
    }

    /// Prefers a follower, since the leader has other work.
    private var anyPeer: NodeID? {
        let nodes = isBootstrapped ? otherLives.map(\.node) : firstMembers.filter { $0 != identity.node }
        return heardFollower ?? nodes.first { $0 != leaderContact.leader } ?? nodes.first
    }

    /// Takes over an installed snapshot. The ledger has already recorded it in a transaction of its own, so there is nothing to write.
    mutating func installed(_ snapshot: InstalledSnapshot, _ now: Instant, _ output: inout Output) {
        guard snapshot.appliedUpTo > appliedUpTo || awaited != nil && snapshot.appliedUpTo == appliedUpTo else { return }
        invariant(leadership == nil, "a leader awaits no snapshot: whoever awaits one does not stand")
        invariant(snapshot.appliedUpTo >= snapshot.slot, "rows are applied behind a snapshot, not before it")
        candidacy = nil
        fetching = nil
        let end = snapshot.appliedUpTo
        take(snapshot)
        chosenUpTo = max(chosenUpTo, end)
        chosenWritten = max(chosenWritten, end)
        if chosenWritten >= chosenUpTo { chosenUnwrittenSince = nil }
        chosenStamp = max(chosenStamp, snapshot.stamp)
        durableUpTo = max(durableUpTo, end)
        appliedUpTo = end
        handedUpTo = max(handedUpTo, end)
        applyingSince = appliedUpTo < handedUpTo ? now : nil
        freshness.applied(upTo: end)
        output.notices.append(.snapshotInstalled(snapshot.slot))
        guard end >= log.start.previous else {
            // The ledger could not fill the gap between the snapshot and the entries in memory. That takes a newer snapshot.
            awaited = AwaitedSnapshot(atLeast: log.start.previous, since: now)
            return
        }
        awaited = nil
        log.drop(before: end.next)
        finishBootstrap(as: snapshot.membership, now, &output)
        joinAcceptance(now, &output)
        if let leader = leaderContact.leader { fetchWhatIsMissing(acceptance.announced, from: leader, now, &output) }
    }

    private mutating func take(_ snapshot: InstalledSnapshot) {
        for chosen in snapshot.settings { adopt(chosen) }
        guard let newest = snapshot.configurations.last, newest.configuration.number >= configurations.newest?.number ?? 0 else { return }
        configurations.adopt(snapshot.configurations)
        for known in snapshot.configurations { include(known.configuration) }
    }

    /// Only a learner becomes a member by snapshot. The ledger may have recorded that for a life that has forgotten its votes. Such a life stays out.
    private mutating func finishBootstrap(as membership: Membership, _ now: Instant, _ output: inout Output) {
        guard membership.stage == .bootstrapped, stage == .notMember, !pendingClaims.holdsStage else { return }
        guard let member = configurations.newest?.member(identity.node), member.life == identity.life, !member.isVoter else {
            return enter(.notMember, genesis: membership.genesis, now, &output)
        }
        self.membership = membership
        leaderContact = LeaderContact(at: now)
        output.notices.append(.joined)
    }

    /// Takes in a newly known configuration. From now on, messages to its members are addressed to the lives that it names.
    mutating func include(_ configuration: Configuration) {
        if let newer = newerConfiguration, newer.number <= configuration.number { newerConfiguration = nil }
        peers.include(configuration.members.map(\.node).filter { $0 != identity.node })
        peers.address((newerConfiguration ?? configuration).members)
    }
}
