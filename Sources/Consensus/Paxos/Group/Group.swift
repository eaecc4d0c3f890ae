import DecreeInvariants

/// One replica of one group: Multi-Paxos as a pure state machine.
///
/// `step` takes an input and returns what the driver has to do. There is no I/O, clock or randomness in here. So a test can copy, compare
/// and explore states, and the simulator and the server run the same code. The types in `State/` each guard one part of the state, and
/// `Group` coordinates them. docs/internals/paxos.md describes the whole protocol, and where it departs from the papers.
package struct Group: Hashable, Sendable {
    package let identity: ReplicaIdentity
    package internal(set) var settings: Settings
    package var preferredLeader: NodeID?
    /// Identifies this group in the node's `NodeLeases`. If nil, the group never becomes quiescent.
    let heartbeatID: HeartbeatGroupID?

    // The log, and how far it is accepted, chosen, durable and applied.
    var log: InMemoryLog
    var acceptor: Acceptor
    var chosen: ChosenPrefix
    var durability: Durability
    var diskHealth = DiskHealth()
    var applyProgress: ApplyProgress
    var catchUp = CatchUp()
    /// The slot that all full replicas have durably stored, according to the leader's last heartbeat (`Heartbeat.storedByAllUpTo`).
    var announcedStoredUpTo = Slot.none

    // Membership.
    var bootstrap: Bootstrap
    var peers: KnownPeers
    var handshake: Handshake
    /// When the bootstrap or the handshake sends its next introductions.
    var nextIntroductionAt = Instant.zero
    var membershipRequest: MembershipRequest?

    // Leadership.
    var electionTimer: ElectionTimer
    var leadershipBackoff = LeadershipBackoff()
    var candidacy: Candidacy?
    var leadership: Leadership?
    var quiescence: Quiescence?
    var grantedLease: LeaseGrant
    var grantRecord: GrantRecord
    var tableFreshness = TableFreshness()
    var lastWitnessAnnouncementAt = Instant.zero

    /// Whether this node's disk has free space beyond its reserve.
    private(set) var hasFreeSpace = true
    /// The nodes that this node has streams with, in both directions.
    private(set) var connectedPeers: [NodeID] = []

    /// - Parameters:
    ///   - state: what the ledger holds.
    ///   - appliedUpTo: the slot that the table holds, or reaches before it applies new entries. Normally this is `state.chosenUpTo`. It is
    ///     lower if the ledger can't roll the table forward, and then this replica awaits a snapshot.
    ///   - rolledUpTo: the slot that the table has reached already. Nil if that is `appliedUpTo`. This replica does not lead before the
    ///     rest is applied.
    ///   - otherNodes: the cluster's nodes that are not first members.
    ///   - earlierProcessesEndedBy: a time after which no earlier process of this replica can have acted. `now` if that is unknown.
    package init(
        state: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, firstMembers: [NodeID], otherNodes: [NodeID] = [],
        preferredLeader: NodeID?, settings: Settings, heartbeatID: HeartbeatGroupID? = nil,
        random: UInt64 = 0, earlierProcessesEndedBy: Instant? = nil, at now: Instant
    ) {
        invariant(appliedUpTo <= state.chosenUpTo, "what a table holds is chosen")
        identity = state.identity
        chosen = ChosenPrefix(state: state, defaults: settings)
        self.settings = settings
        self.settings.alpha = chosen.alpha
        self.preferredLeader = preferredLeader
        self.heartbeatID = heartbeatID
        log = InMemoryLog(start: state.chosenUpTo.next)
        for row in state.entries { log.store(row.entry, at: row.slot) }
        acceptor = Acceptor(promised: state.promise, chosenUpTo: state.chosenUpTo)
        durability = Durability(state: state, hasWitnesses: chosen.hasWitnesses, at: now)
        applyProgress = ApplyProgress(appliedUpTo: rolledUpTo ?? appliedUpTo, rollingForwardTo: appliedUpTo)
        bootstrap = Bootstrap(
            identity: identity, origin: state.origin, membership: state.membership, firstMembers: firstMembers, otherNodes: otherNodes,
            supportedLevel: settings.supportedLevel)
        let members =
            chosen.activeConfigurations.flatMap(\.configuration.members).map(\.node)
            + (bootstrap.stage == .bootstrapped ? [] : firstMembers)
        peers = KnownPeers(of: identity.node, nodes: members, remembering: state.peers)
        let earlierProcessesEndedBy = min(earlierProcessesEndedBy ?? now, now)
        let isPreferred = preferredLeader.map { $0 == state.identity.node }
        // On a directory's first start there was no earlier process, so nothing has to be waited for.
        let isRestart = identity.boot.count > 1
        let longestGrant = isRestart ? settings.grantDuration(for: settings.lease) : .zero
        electionTimer = ElectionTimer(
            earlierProcessesEndedBy: earlierProcessesEndedBy, isRestartWithoutGrants: isRestart && !state.mayHaveGranted,
            isPreferred: isPreferred, random: random, settings, at: now)
        grantedLease = LeaseGrant(startupGuardEndsAt: earlierProcessesEndedBy + (state.mayHaveGranted ? longestGrant : .zero))
        grantRecord = state.mayHaveGranted ? .durable : .absent
        // The timeout counts from now, since a replica that opens late has had no chance to ask its peers before.
        handshake = Handshake(state: state, timesOutAt: now + longestGrant)
        for open in chosen.activeConfigurations { peers.addPeers(open.configuration) }
        if appliedUpTo < chosenUpTo { catchUp.awaitSnapshot(atLeast: max(state.compactedUpTo, appliedUpTo.next), at: now) }
    }

    /// - Parameter nodeBackoff: how many times longer than usual all replicas of this node wait, because it is overloaded.
    /// - Parameter nodeStarvation: see `Settings.starvationFactor`.
    package mutating func step(_ input: Input, at now: Instant, nodeBackoff: Int64 = 1, nodeStarvation: Int64 = 1) -> Output {
        settings.starvationFactor = nodeStarvation
        settings.timeoutBackoffFactor = max(nodeBackoff, leadershipBackoff.timeoutFactor(at: now))
        var output = Output()
        if quiescence != nil || leadership?.offersQuiescenceSince != nil, input.endsQuiescence { endQuiescence() }
        switch input {
        case .received(let envelope): receive(envelope, now, &output)
        case .proposed(let commands, let stamp, let origins):
            invariant(commands.count <= proposalCapacity, "a leader is given no more than it has room for")
            propose(commands.map { .command($0) }, stamp: stamp, origins: origins, now, &output)
        case .ticked(let random, let mayCampaign, let hasManyActiveLeaders):
            electionTimer.random = random
            tick(now, mayCampaign: mayCampaign, hasManyActiveLeaders: hasManyActiveLeaders, &output)
        case .ledgerSynced(let receipt): handleSyncReceipt(receipt, now, &output)
        case .applied(let slot): recordApplied(upTo: slot, now, &output)
        case .ledgerRead(let request, let rows): answerFetch(request, with: rows, now, &output)
        case .snapshotInstalled(let snapshot): adoptSnapshot(snapshot, now, &output)
        case .snapshotNotFound: continueWithoutSnapshot(now)
        case .replacementWanted(let node): output.notices.append(.replacement(of: node, proposeReplacement(of: node, now, &output)))
        case .membersWanted(let nodes): requestMembershipChange(nodes, now, &output)
        case .hasNoReplica(let node): handleNodeWithoutReplica(node, now, &output)
        case .peerIsOpening(let node): if peers[node]?.hasAnsweredHandshake == false { handshake.extend(at: now) }
        case .freeSpaceChanged(let hasFreeSpace): self.hasFreeSpace = hasFreeSpace
        case .streamsChanged(let nodes): connectedPeers = nodes
        case .streamClosed(let node): recordClosedStream(to: node, now)
        case .readModeChanged(let reads): setReadMode(reads)
        case .machinePauseDetected: machinePauseDetected(now)
        case .leadershipCheckWanted: confirmLeadership(now, &output)
        case .longCommandAnnounced(let byteCount):
            sendHeartbeats(now, askingFor: settings.lease * timeoutFactor(expecting: byteCount), &output)
        case .handoverWanted: handOverToBestSuccessor(now, &output)
        case .quiescenceEndWanted: break
        }
        if leads != nil, isConfigurationPending { tickConfiguration(now, &output) }
        if let target = leadership?.handover?.target { completeHandover(to: target, now, &output) }
        // End quiescence if this replica is no longer a member. Any message can reveal that its directory was rolled back.
        if !isBootstrapped { endQuiescence() }
        // Do not become quiescent while a ledger write is pending, since a quiescent leader would not notice if that write stalls.
        if leads != nil, case .some = output.write { endQuiescence() }
        giveToTable(now, &output)
        requestSnapshot(now, &output)
        output.status = status
        return output
    }

    private mutating func receive(_ envelope: Envelope, _ now: Instant, _ output: inout Output) {
        guard validateEnvelope(envelope, now, &output) else { return }
        let memberID = envelope.from.memberID
        let sender = memberID.node
        if peers.newerConfiguration != nil, !chosen.isMember(memberID) { return receive(fromNewMember: envelope, now, &output) }
        let promisedBefore = promised
        switch envelope.message {
        case .introduction(let message): handle(message, in: envelope, now, &output)
        case .preVote(let message) where memberID.incarnation.isWitness: fetchIfBehind(message.chosenUpTo, from: sender, now, &output)
        case .preVote(let message): handle(message, from: sender, now, &output)
        case .preVoteReply(let message): handle(message, from: memberID, now, &output)
        case .prepare(let message): handle(message, from: sender, now, &output)
        case .promise(let message): handle(message, from: memberID, now, &output)
        case .rejection(let message): handle(message, from: sender, now, &output)
        case .accept(let message): handle(message, from: sender, now, &output)
        case .accepted(let message): handle(message, from: memberID, now, &output)
        case .mark(let message): handle(message, from: sender, now)
        case .heartbeat(let message): handle(message, from: sender, now, &output)
        case .heartbeatReply(let message): handle(message, from: memberID, now, &output)
        case .readGrant(let message): handle(message, in: envelope, now)
        case .fetch(let message): handle(message, from: sender, &output)
        case .chosenEntries(let message): handle(message, from: sender, now, &output)
        case .handover(let message): handle(message, from: sender, now, &output)
        }
        // Store which ballot of the sender this replica has promised. If the sender later does not know that ballot, its directory was
        // rolled back to an older copy.
        if promised > promisedBefore, promised.node == sender, let memory = peers.record(promised: promised, of: memberID) {
            write(peers: [memory], now, &output)
        }
    }

    private mutating func tick(_ now: Instant, mayCampaign: Bool, hasManyActiveLeaders: Bool, _ output: inout Output) {
        guard isBootstrapped else { return tickBootstrap(now, &output) }
        if let quiescenceEndsAt, now >= quiescenceEndsAt { endQuiescence() }
        if quiescence == nil {
            if leadership != nil {
                tickLeadership(now, mayHandOver: mayCampaign, hasManyActiveLeaders: hasManyActiveLeaders, &output)
            } else {
                tickEarlyPreVote(now, &output)
                tickElection(now, mayCampaign: mayCampaign, &output)
            }
        }
        tickFetch(now, &output)
        tickChosenIndex(now, &output)
        tickDiskProbe(now, &output)
        tickGrantRecord(now, &output)
        tickHandshake(now, &output)
        tickMembershipCheck(now, &output)
        tickWitnessAnnouncement(now, &output)
    }

    /// When the next tick is due. Earlier or later ticks do no harm.
    package var deadline: Instant {
        guard isBootstrapped else { return nextIntroductionAt }
        let ofRole = quiescenceEndsAt ?? leadership?.deadline ?? min(candidacy?.deadline ?? electionDueAt, earlyPreVoteDueAt)
        let ofLog = min(catchUp.fetchDeadline, catchUp.snapshotDeadline(settings), chosenIndexWriteDueAt, diskProbeDueAt)
        return min(min(ofRole, ofLog), min(handshakeDueAt, membershipCheckDueAt, witnessAnnouncementDueAt, grantRecordDueAt))
    }
}
