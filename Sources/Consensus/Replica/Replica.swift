import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DequeModule

/// One node's replica of a shard. It feeds inputs to the Paxos `Group`, a pure state machine, and carries out the group's output: it writes
/// the ledger, sends messages, and gives chosen entries to the table. Handling one input is a *step*, and an *iteration* is one turn of the
/// event loop. Input that arrives while the ledger syncs goes into the next write as one batch, so batching needs no timer. An iteration
/// has no `await`.
///
/// `ShardServer` owns the replica, and connects it to the other folders of this target:
///
/// `Ports` declares what a replica needs from storage, the network and the clocks. `Writes` and `Reads` queue the clients' commands, and
/// `Waiting` holds the writes that can't be proposed yet. `Log` commits and compacts the ledger, `Leadership` paces elections and shares
/// leases among a node's replicas, `Rounds` confirms a leader that has no lease, and `Limits` has the settings and limits.
///
/// `Expiry` deletes expired keys, `ProcedureScheduler` runs scripts, `Blocking` serves commands such as `BLPOP`, and `Changes` reports
/// changed keys. `TwoPhase` recovers transactions across shards, `Transfers` moves keys to other shards, and `Snapshots` lets replicas
/// catch up. `Backups` and `Administration` serve operators.
final class Replica {
    private(set) var group: Group
    /// A copy of the Paxos group's status, refreshed after each input. Reading it from `group` each time would copy the whole group.
    private(set) var status: GroupStatus
    /// Caches `Group.readStatus`. Each input to the group clears it, and the next read computes it again.
    private var cachedGroupReadStatus: ReadStatus?
    /// Whether this replica only votes and keeps the log, without a table of keys. The role is stored in the ledger, which overrides the
    /// cluster file.
    let isWitness: Bool
    /// Whether the table has to learn from the log which keys it serves. That is so if the shard has a key range, and the replica started
    /// empty instead of from a backup.
    private let startsWithUnknownKeyRange: Bool
    let shard: ShardDescription
    let localReadStalenessMax: TimeSpan
    private let requestTimeout: TimeSpan
    let limits: ShardLimits
    let table: any TablePort
    private let network: any NetworkPort
    let timing: any TimingPort
    let leases: SharedLeases
    let readPermit: ReadPermit
    let confirmer: LeadershipConfirmer
    private(set) var readHorizon = ReadHorizon()
    /// Whether read leases were enabled at any time since this replica opened, so that a follower may have answered linearizable reads.
    private(set) var mayHaveGrantedReadLeases: Bool
    /// The permit as it was last published to the node's other event loops. It is kept so that only changes are published.
    private var publishedPermitTerms: ReadPermit.Terms?
    /// How many pauses of the machine, as by a hypervisor, this replica has already reported to its Paxos group.
    private var handledMachinePauseCount: Int = 0
    private var electionLimiterClient: ElectionLimiterClient
    private(set) var recentElections = RecentElections()
    /// Once this is set, the replica sends no message, writes nothing and grants no lease, since a new replica may already use its files.
    private(set) var isClosed = false

    let proposals: ProposalQueue
    var sessionOrder = SessionOrder()
    private var proposalPacing = ProposalPacing()
    private var longCommandPacing: LongCommandPacing
    let log: ReplicaLog
    private var chosenEntryBuffer: ChosenEntryBuffer
    private(set) lazy var reads = ReplicaReadHandler(self, requestTimeout: requestTimeout)
    let expiry: KeyExpiry

    private var requestsForShardServer: [RequestToShardServer] = []
    private var rowsViewCompletions: [((any RowsView)?, StateMachine) -> Void] = []
    /// When the table last applied a `Mutation.step`, the entry that continues a long command.
    private(set) var lastLongCommandStepAt: Instant = .zero
    var onAnswer: (ReplicaAnswer) -> Void = { _ in }

    init(
        _ group: Group, settings: ShardServer.Settings, recovered: LedgerState, ledger: any LedgerPort, table: any TablePort,
        network: any NetworkPort, timing: any TimingPort, elections: ElectionLimiter, leases: SharedLeases, rounds: RoundBatcher
    ) {
        self.group = group
        self.table = table
        self.network = network
        self.timing = timing
        self.leases = leases
        readPermit = ReadPermit(leases)
        confirmer = LeadershipConfirmer(shard: settings.shard.id, batcher: rounds)
        self.electionLimiterClient = ElectionLimiterClient(elections, at: timing.now)
        status = group.status
        isWitness = group.isWitness
        startsWithUnknownKeyRange = settings.initialKeyRange != nil && recovered.origin == .empty
        mayHaveGrantedReadLeases = group.settings.reads == .everywhere
        shard = settings.shard
        localReadStalenessMax = settings.cluster.stalenessMax
        requestTimeout = settings.cluster.requestTimeout
        limits = settings.limits
        proposals = ProposalQueue(waitQueue: ProposalWaitQueue(timing: timing, procedureTimeout: settings.cluster.procedureTimeout))
        longCommandPacing = LongCommandPacing(usualWork: limits.workUnitsPerStepMax)
        log = ReplicaLog(
            ledger, recovered: recovered, tailSlots: limits.logSlotsKeptForCatchUp, bytesPerLedgerReadMax: group.settings.messageBytesMax)
        chosenEntryBuffer = ChosenEntryBuffer(givenToTableUpTo: group.queuedForApplyUpTo)
        expiry = KeyExpiry(
            node: group.identity.node, limits: limits, proposals: proposals, table: table, timing: timing, readPermit: readPermit)
        proposals.refreshTimeInCommand = { [unowned expiry] in expiry.refreshGroupClockTime(of: &$0) }
        proposals.waitQueue.onWaitBegan = { [unowned self] id in
            sessionOrder.recordEnteredWaitQueue(id)
            expiry.forgetProposedClockTime()
        }
    }

    /// Stops the replica. It gives up its lease and its vote, and deregisters from the node's shared heartbeats and from its `ElectionLimiter`.
    func close() {
        if status.isQuiescent { leases.removeQuiescentGroup(&group) }
        electionLimiterClient.close()
        isClosed = true
        readPermit.publish(nil)
        confirmer.close()
    }

    /// Removes and returns the requests for `ShardServer`, oldest first. Any input to the Paxos group can add some, so the server collects
    /// them after each call that can cause one.
    func takeRequestsForShardServer() -> [RequestToShardServer] {
        requestsForShardServer.isEmpty ? [] : exchange(&requestsForShardServer, with: [])
    }

    /// The refusal that redirects a client to the leader. If this replica is the leader itself, the refusal names no node, since a client
    /// does not retry when it is redirected to the node that it has just asked.
    var notLeaderRefusal: Refusal { .notLeader(status.leads == nil ? status.leader?.rawValue : nil) }

    /// Whether the group started empty, and its log does not say yet which keys it serves. The replica answers nothing meanwhile: if the
    /// group replaces one whose data was lost, some keys may have moved to other shards, and it would wrongly report them as absent.
    var isServedKeyRangeUnknown: Bool { startsWithUnknownKeyRange && status.initialFeatureLevel >= .v7 && !table.knowsServedKeyRange }

    /// Whether the group can take commands: its log has recorded at least the oldest supported feature level, and the shard's key range.
    /// The leader proposes both on its own.
    var acceptsCommands: Bool { status.level >= .floor && !isServedKeyRangeUnknown }

    /// Whether this replica applies the log to a table of keys. Witnesses and non-members do not.
    var hasTable: Bool { status.isMember && !isWitness }

    /// The voters whose table hashes are compared. Witnesses are left out, since they have no table.
    var votersWithTables: VoterSet? { group.configuration.map { VoterSet($0.members.filter { !$0.isWitness }) } }

    // MARK: Peers' messages, settings and leases

    func received(_ envelope: Envelope) {
        switch envelope.message {
        case .heartbeat: checkForMachinePause()
        case .heartbeatReply(let message): record(roundTrip: timing.now - message.sentAt, to: envelope.from.node)
        default: break
        }
        expiry.recordClockReading(of: envelope, isLeader: status.leads != nil)
        step(.received(envelope))
    }

    private var nodeHasManyHeartbeatingLeaders: Bool {
        electionLimiterClient.limiter.hasManyHeartbeatingLeaders(backoff: leases.timeoutBackoffFactor)
    }

    /// Records a heartbeat's round trip. If this node leads many active groups and this one's quorum is late, its own heartbeats may be what
    /// delays the replies. The delay then counts as overload, which makes the node send heartbeats less often.
    private func record(roundTrip: TimeSpan, to node: NodeID) {
        proposalPacing.recordRoundTrip(roundTrip, to: node)
        guard nodeHasManyHeartbeatingLeaders, status.isReadable,
            !group.accessWithoutCopying({ [timing] in $0.hasRecentQuorum(at: timing.now) })
        else { return }
        leases.recordOverloadDelay(proposalPacing.queueingDelay(inRoundTrip: roundTrip, to: node) / 2)
    }

    func updateSettings(firstMembers: [NodeID], otherNodes: [NodeID], preferredLeader: NodeID?, reads: ReadMode?) {
        if reads == .everywhere { mayHaveGrantedReadLeases = true }
        if reads != group.settings.reads { step(.readModeChanged(reads)) }
        let isLeaderNew = preferredLeader != group.preferredLeader
        group.use(firstMembers: firstMembers, otherNodes: otherNodes, preferredLeader: preferredLeader)
        if isLeaderNew { step(.quiescenceEndWanted) }
    }

    /// Brings the lease and the staleness of an idle (quiescent) group up to date. The node's shared heartbeats renew both without telling
    /// the group, so the group's own values are outdated until this runs.
    func refreshLeaseIfQuiescent() {
        guard status.isQuiescent else { return }
        leases.copyRenewedLeaseToGroup(&group)
        cachedGroupReadStatus = nil
        publishReadPermit()
    }

    /// Publishes the permit under which the node's event loops answer reads. This runs after each change of the group or its clock, and
    /// before any message is sent. Otherwise another loop could still use a lease or a ballot that a sent message has given up.
    private func publishReadPermit() {
        var terms: ReadPermit.Terms?
        let hasTime = status.leads == nil ? expiry.clockOffsetFromMonotonic != nil : expiry.knowsTimeForReads
        // With a lapsed lease, reads go through the queue instead, which also has the lease renewed.
        let usesRounds = status.leads != nil && status.readMode == .quorum && status.level.hasRounds
        if !isClosed, status.ballotForReads != nil, hasTime, acceptsCommands, groupReadStatus.leaseEnd != nil || usesRounds {
            terms = ReadPermit.Terms(
                leaseEnd: groupReadStatus.leaseEnd, quorumVersion: confirmer.quorumVersion, chosenUpTo: status.chosenUpTo,
                lastPossiblyChosenSlot: status.horizon, featureLevel: status.level, groupClockOffset: expiry.clockOffsetFromMonotonic,
                knownMachinePauseCount: handledMachinePauseCount)
        }
        if exchange(&publishedPermitTerms, with: terms) != terms { readPermit.publish(terms, below: readHorizon, quorum: confirmer.quorum) }
    }

    // MARK: Writes

    var hasGivenTableAllChosenEntries: Bool { status.chosenUpTo <= chosenEntryBuffer.givenToTableUpTo }

    var givenToTableUpTo: Slot { chosenEntryBuffer.givenToTableUpTo }

    func hasGivenTable(upTo slot: Slot) -> Bool { slot <= chosenEntryBuffer.givenToTableUpTo }

    var hasProposalCapacity: Bool { proposals.count < limits.queuedProposalsMax }

    /// Queues a client's command for the log. Refuses it unless this replica leads, and has already queued the command's predecessor in its
    /// session, whose sequence number is `previous`. `call` is set for a procedure, such as a script, which has to run first.
    func propose(from origin: NodeID, session: SessionID, sequence: UInt64, previous: UInt64, command: [UInt8], call: ProcedureCall? = nil)
    {
        func refuse(_ refusal: Refusal) { onAnswer(.proposalRefused(origin, session, sequence, refusal)) }
        guard let ballot = status.leads else { return refuse(.notLeader(status.leader?.rawValue)) }
        expiry.recordClientRequest(at: timing.now)
        sessionOrder.resetIfBallotChanged(ballot)
        // Ignore a retry of a command in flight: the first copy's outcome answers both. Otherwise, at a leader that can't reach its
        // followers, retries would use up the limited window of slots that are not chosen yet.
        if sessionOrder.isInFlight(sequence, of: session) { return }
        guard sessionOrder.mayPropose(after: previous, in: session), acceptsCommands else { return refuse(.notLeader(nil)) }
        guard hasProposalCapacity else { return refuse(.busy) }
        if let refusal = refusal(of: command, isProcedure: call != nil) { return refuse(refusal) }
        extendLeaseForLargeCommand(byteCount: command.count)
        if status.isQuiescent, SessionCommand.isClockReset(command) { step(.quiescenceEndWanted) }
        var command = command
        if call == nil {
            guard expiry.tryAddGroupClockTime(to: &command) else { return refuse(.notLeader(nil)) }
            if SessionCommand.needsLimits(command) {
                limits.addAnswerAndWorkLimits(to: &command, of: origin, in: group.configuration, at: status.level)
            }
            SessionCommand.allowClosingAnotherSession(in: &command)
        }
        sessionOrder.recordProposed(sequence, of: session)
        proposals.add(Proposal(origin: origin, session: session, sequence: sequence, command: command, procedureToRun: call))
        timing.scheduleEndOfIteration()
    }

    /// Asks the followers for a longer lease if the command is so large that replicating it could outlast the usual lease.
    func extendLeaseForLargeCommand(byteCount: Int) {
        guard byteCount >= Settings.largeEntryBytesMin else { return }
        step(.longCommandAnnounced(byteCount: byteCount))
        network.flush()
    }

    /// Returns the refusal for a command that exceeds the free disk space or a limit, and nil if the command fits. A procedure is not
    /// refused for a full disk here, since it may turn out not to write.
    func refusal(of command: [UInt8], isProcedure: Bool = false) -> Refusal? {
        if status.refusesWrites, !isProcedure, SessionCommand.needsDiskSpace(command) { return .diskFull }
        if isProcedure, proposals.procedureCount >= limits.queuedProceduresMax { return .busy }
        return proposals.byteCount + command.count <= limits.queuedProposalBytesMax && limits.allowsCommand(encodedByteCount: command.count)
            ? nil : .busy
    }

    /// The error that a script's client gets if the entry with the script's effects is refused.
    func errorText(of refusal: Refusal) -> String {
        (refusal == .diskFull ? ServiceFailure.diskFull(in: shard.name) : .leaderBusy(in: shard.name)).errorText
    }

    /// Proposes a command that comes from the leader itself, and from no client's session.
    func proposeInternalCommand(_ mutation: Mutation) {
        proposals.addInternalCommand(
            SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation).bytes, of: group.identity.node)
        timing.scheduleEndOfIteration()
    }

    private func proposeQueuedCommands() {
        invariant(!log.isCommitting, "commands gather while the ledger commits")
        guard proposals.hasProposableCommand else { return }
        if status.leads == nil { return refuse(proposals.removeAll()) }
        let isNear = isQuorumLatencyLow
        guard !status.hasUnchosenProposals || !isNear else { return }
        let commands = proposals.takeBatch(
            atMost: status.proposalCapacity, commandCapacity: isNear ? ProposalPacing.nearbyQuorumBatchSizeMax : .max,
            byteCapacity: status.proposalByteCapacity)
        guard !commands.isEmpty else { return }
        // `origins` are the nodes that count the votes for these slots themselves, instead of waiting for the leader's answer
        // (docs/internals/distance.md). Name none if the quorum is nearby. The leader's answer is then just as fast, and its reads need not
        // wait for slots that another node might already know to be chosen.
        step(.proposed(commands, stamp: timing.wallClockStamp, origins: isNear ? [] : proposals.originNodesOfLastBatch))
    }

    /// Whether all replicas that a write waits for, a quorum and every holder of a read lease, have a short round trip.
    var isQuorumLatencyLow: Bool {
        let now = timing.now
        let (heard, needed): ([NodeID], Int) = group.accessWithoutCopying {
            ($0.followers(heardSince: now - $0.settings.electionTimeout * 2), $0.otherVotesNeeded)
        }
        let leaseHolders = group.accessWithoutCopying { $0.leaseHolders }
        return proposalPacing.hasNearbyPeers(heard, atLeast: needed)
            && proposalPacing.hasNearbyPeers(leaseHolders, atLeast: leaseHolders.count)
    }

    /// Whether each follower that answers has a short round trip. Every entry travels to all of them.
    var areAllFollowersNearby: Bool {
        let now = timing.now
        let heard = group.accessWithoutCopying { $0.followers(heardSince: now - $0.settings.electionTimeout * 2) }
        return proposalPacing.hasNearbyPeers(heard, atLeast: heard.count)
    }

    private var roundTripIfQuorumIsDistant: TimeSpan? { isQuorumLatencyLow ? nil : proposalPacing.shortestRoundTrip }

    /// Tells the clients of these commands that this replica does not lead. The commands never got a slot, so a retry is safe.
    private func refuse(_ refused: [Proposal]) {
        for proposal in refused where proposal.session != .none {
            onAnswer(.proposalRefused(proposal.origin, proposal.session, proposal.sequence, notLeaderRefusal))
        }
    }

    // MARK: What reads need to know

    /// Whether this replica is a follower that was granted a read lease. This does not check whether the lease has run out.
    var isReadLeaseHolder: Bool { status.ballotForReads != nil && status.leads == nil }

    /// The table for linearizable reads that bypass the read queue and run on the caller's thread. Nil unless the last published permit
    /// still holds. An idle group's lease may be outdated there, until the next read through the queue publishes the renewed one.
    func tableForInlineReads() -> PermittedTable? { readPermit.permittedTable(table, timing, batcher: confirmer.batcher) }

    /// Returns whether this replica holds the leader's lease or a read lease now. The check may change `status`.
    func checkLease() -> Bool {
        guard !isClosed else { return false }
        checkForMachinePause()
        let now = timing.now
        // Fetch a quiescent group's renewed lease only if the old one expired. That costs more than a read, and never shortens the lease.
        if groupReadStatus.leaseEnd != nil, !groupReadStatus.leaseHolds(at: now) { refreshLeaseIfQuiescent() }
        return groupReadStatus.leaseHolds(at: now)
    }

    /// Opens a read-only view of the table for another thread. The view includes all entries that the table has been given so far.
    func openRowsView(completion: @escaping ((any RowsView)?, StateMachine) -> Void) {
        rowsViewCompletions.append(completion)
        table.openRowsView()
    }

    var groupReadStatus: ReadStatus {
        if let cachedGroupReadStatus { return cachedGroupReadStatus }
        let status = group.accessWithoutCopying { $0.readStatus }
        cachedGroupReadStatus = status
        return status
    }

    var isWithinStalenessBound: Bool {
        acceptsCommands && groupReadStatus.staleness(at: timing.now).map { $0 <= localReadStalenessMax } ?? false
    }

    // MARK: Events from the ledger and the table

    func handleStorageEvent(_ event: StorageEvent) {
        log.handleStorageEvent(event)
        switch event {
        case .ledgerCommitted(let receipt):
            step(.ledgerSynced(receipt))
            endEventLoopIteration()
        case .ledgerEntriesRead(let read, let rows):
            guard let request = log.takePeerRequest(of: read) else { return }
            // The requested entries are gone although this replica has not compacted them. So the ledger has dropped them to keep the log
            // within its size limit. Tell the operator.
            if rows.entries.isEmpty, request.from > log.compactedUpTo, rows.compactedUpTo >= request.from {
                requestsForShardServer.append(.reportNotice(.logTooLarge(for: request.peer, requiredSlot: request.from)))
            }
            step(.ledgerRead(request, rows))
        case .entriesApplied(let slot, let commands): handleAppliedCommands(commands, upTo: slot)
        case .freeSpaceChanged(let hasFreeSpace): step(.freeSpaceChanged(hasFreeSpace: hasFreeSpace))
        case .snapshotInstalled(let snapshot):
            requestsForShardServer.append(.keysChanged(nil))
            chosenEntryBuffer.markGivenToTable(upTo: snapshot.appliedUpTo)
            step(.snapshotInstalled(snapshot))
            reads.retryReadsOfLockedKeys()
        case .readsDropped(let count): reads.handleDroppedReads(readCount: count)
        case .keyExpiryReported(let report):
            expiry.received(report, isLeader: status.leads != nil)
            publishReadPermit()
            timing.scheduleEndOfIteration()
        case .readsAnswered(let outcomes): reads.handleTableAnswers(outcomes)
        case .longReadAnswered(let outcome): reads.handleLongReadResult(outcome)
        case .readThroughLogAnswered(let command): onAnswer(.commandApplied(command, isLeader: status.leads != nil))
        case .longCommandNeedsStep(let isWanted):
            longCommandPacing.tableNeedsNextStep = isWanted
            timing.scheduleEndOfIteration()
        case .transactionRecordsChanged: reads.retryReadsOfLockedKeys()
        case .rowsViewOpened(let view, let machine): rowsViewCompletions.removeFirst()(view, machine)
        case .periodicTableHashReady, .requestedTableHashReady, .tableDurable, .snapshotSlotDetermined, .snapshotMakingProgressed,
            .noDiskSpaceForSnapshot,
            .snapshotReadyToSend, .snapshotChunkRead,
            .snapshotBytesStored,
            .snapshotRefused, .tableJobDone, .tableWriteBlockedByReader, .tableBatchExceedsFreeSpace, .fileDamaged:
            break
        }
    }

    private func handleAppliedCommands(_ commands: [AppliedCommand], upTo slot: Slot) {
        longCommandPacing.recordCommandsApplied(commands, hasMore: slot < chosenEntryBuffer.givenToTableUpTo, timing)
        // Check for leadership before `step`, which can complete a handover. This replica must still answer these commands as their leader.
        let isLeader = status.leads != nil
        step(.applied(upTo: slot))
        for command in commands {
            if let changes = command.changes { requestsForShardServer.append(.keysChanged(changes)) }
            switch command.kind {
            case .longCommandStep:
                longCommandPacing.recordStepApplied()
                lastLongCommandStepAt = timing.now
                reads.retryReadsOfLockedKeys()
                timing.scheduleEndOfIteration()
            case .keyChangesOnly: break
            case .deferredCommandFinished: onAnswer(.commandApplied(command, isLeader: isLeader))
            case .ordinaryCommand where command.session == .none:
                // A command without a session was proposed by the leader itself, and may have advanced the log's time. So retry the reads
                // that wait for a key's expiry to be logged.
                if command.outcome != .done { expiry.recordKeyRemovalApplied() }
                reads.retryReadsAwaitingExpiryEntry()
                timing.scheduleEndOfIteration()
            case .ordinaryCommand:
                sessionOrder.recordApplied(command)
                onAnswer(.commandApplied(command, isLeader: isLeader))
            }
        }
    }

    // MARK: The end of an event loop iteration

    /// Whether a received message has left work for `endEventLoopIteration`. False if only a deadline has changed since the status
    /// `earlier`, as after most heartbeats. Call this before `takeRequestsForShardServer`: pending requests count as work, since they can
    /// set deadlines too.
    func hasWorkForEndOfIteration(since earlier: GroupStatus) -> Bool {
        status.differs(from: earlier) || !requestsForShardServer.isEmpty || !chosenEntryBuffer.isEmpty || log.hasPendingWrite
            || proposals.hasProposableCommand
            || reads.hasWorkForEndOfIteration
    }

    func endEventLoopIteration() {
        reads.retryReadsThatMayWaitForever()
        if let ballot = status.leads, status.level >= .floor, longCommandPacing.tableNeedsNextStep,
            longCommandPacing.reserveStepIfDue(under: ballot, behind: proposals, roundTripIfDistant: roundTripIfQuorumIsDistant)
        {
            proposeInternalCommand(.step(workMax: longCommandPacing.stepSizer.workUnitsPerStep, unlocksFlushes: true))
        }
        if let ballot = status.leads, status.level >= .floor {
            expiry.tick(under: ballot, roundTripIfDistant: roundTripIfQuorumIsDistant) {
                group.configuration.map { VoterSet($0.members) }
            }
            publishReadPermit()
        }
        if confirmer.takeWantsHeartbeats() { step(.leadershipCheckWanted) }
        if !log.isCommitting { proposeQueuedCommands() }
        if timing.now >= status.deadline {
            checkForMachinePause()
            if status.hasUnsavedChosenIndex {
                group.scaleChosenIndexWriteDelay(waitingLedgers: electionLimiterClient.limiter.replicasWithUnsavedChosenIndex.replicaCount)
            }
            step(.ticked(random: timing.random(), mayCampaign: mayCampaign, hasManyActiveLeaders: nodeHasManyHeartbeatingLeaders))
        }
        reads.advanceReadyPipelines()
        if chosenEntryBuffer.isFlushDue(at: timing.now) || status.hasApplyBacklog { giveChosenEntriesToTable() }
        reads.sendReadsToTable()
        log.commit(afterFlushing: network, timing)
    }

    func expediteFirstElection() { electionLimiterClient.isAwaitedByClients = true }

    private var mayCampaign: Bool {
        let preferredPeer = group.preferredLeader == group.identity.node ? nil : group.preferredLeader
        return electionLimiterClient.mayCampaign(status, preferredPeer: preferredPeer, at: timing.now)
    }

    /// Tells the group if the machine has been paused since the last check. The monotonic clock stands still during a pause, so leases and
    /// the table's staleness can be trusted only after this check.
    func checkForMachinePause() {
        let count = leases.pollMachinePauseCount(timing)
        guard count != handledMachinePauseCount else { return }
        handledMachinePauseCount = count
        expiry.handleMachinePause()
        step(.machinePauseDetected)
    }

    /// Gives one input to the Paxos group, and carries out its output. Returns the resulting notices, such as an election or a refusal.
    @discardableResult func step(_ input: Input) -> [Notice] {
        guard !isClosed else { return [] }
        if status.isQuiescent { leases.removeQuiescentGroup(&group) }
        let now = timing.now
        leases.nodeStallMeter.recordActivity(at: now)
        let output = group.step(input, at: now, nodeBackoff: leases.timeoutBackoffFactor, nodeStarvation: leases.starvationBackoffFactor)
        if output.status.isQuiescent { leases.addQuiescentGroup(group) }
        electionLimiterClient.recordStatusChange(from: status, to: output.status, timing)
        let hasLostBallot = status.leads != nil && status.leads != output.status.leads
        confirmer.update(from: status, to: output.status) { group.accessWithoutCopying { $0.readQuorum } }
        status = output.status
        readHorizon.update(status) { slot in group.accessWithoutCopying { $0.unchosenEntries(after: slot) } }
        cachedGroupReadStatus = nil
        publishReadPermit()
        if hasLostBallot { refuse(proposals.removeAll()) }
        if let write = output.write {
            if case .proposed = input { proposals.assignSlots(write.entries) }
            log.addToPendingWrite(write)
            timing.scheduleEndOfIteration()
        }
        for envelope in output.messages { network.send(expiry.addingClockReading(to: envelope), shard: shard.id) }
        if !output.apply.isEmpty { chosenEntryBuffer.add(output.apply, at: timing.now) }
        if status.mayClientsAwaitApply { giveChosenEntriesToTable() }
        for request in output.reads { serveLogRequest(request) }
        if let need = output.snapshotWanted { requestsForShardServer.append(.fetchSnapshot(need)) }
        for notice in output.notices { handleNotice(notice) }
        if proposals.hasProposableCommand || reads.queue.hasReadsAwaitingSlot { timing.scheduleEndOfIteration() }
        confirmer.confirmReads { group.accessWithoutCopying { $0.quorumConfirmedAt } }
        return output.notices
    }

    private func handleNotice(_ notice: Notice) {
        switch notice {
        case .handsOver:
            electionLimiterClient.limiter.recordHandover(
                at: timing.now, backoff: leases.timeoutBackoffFactor, isStarvedOfCPU: leases.starvationBackoffFactor > 1)
        case .leads(let ballot), .follows(_, let ballot):
            recentElections.record(ballot, configuration: group.configuration?.number, at: timing.now)
        default: break
        }
        requestsForShardServer.append(.reportNotice(notice))
    }

    func giveChosenEntriesToTable() {
        let entries = chosenEntryBuffer.takeEntries()
        guard !entries.isEmpty else { return }
        proposals.removeProposalsWithSlots(upTo: chosenEntryBuffer.givenToTableUpTo)
        longCommandPacing.recordEntriesGivenToTable(timing)
        table.apply(entries)
    }

    var awaitedCompletions: CompletionWakeFilter {
        CompletionWakeFilter(status, hasNextWrite: log.hasPendingWrite || proposals.hasProposableCommand, hasGivenTableAllChosenEntries)
    }

    /// Reads log entries for a peer that is behind. If a snapshot is cheaper, the peer is told that the entries have been compacted, so
    /// that it asks for a snapshot.
    private func serveLogRequest(_ request: PeerLogRequest) {
        // In a group with witnesses, always send the log, even if a snapshot is cheaper. If this replica failed, the peer could be left
        // with only a witness, which has the log but no snapshot. A peer that waits for a snapshot would then be stuck.
        guard !group.hasWitnesses else { return log.readForPeer(request) }
        switch log.catchUpCost.cheaperMethod(from: request.from, through: status.chosenUpTo, tableBytes: table.byteCount) {
        case .sendLog: log.readForPeer(request)
        case .sendLogUntilSnapshotSizeIsKnown:
            requestsForShardServer.append(.determineSnapshotSize(atLeast: request.from))
            log.readForPeer(request)
        case .sendSnapshot: step(.ledgerRead(request, LedgerReadResult(entries: [], compactedUpTo: request.from)))
        }
    }
}

extension Group {
    /// Calls `body` with the group, without copying it. This is `mutating` only for speed: for a non-mutating call, the compiler would copy
    /// the whole group out of the property that stores it.
    @inline(never) fileprivate mutating func accessWithoutCopying<Value>(_ body: (inout Group) -> Value) -> Value { body(&self) }
}
