import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState
import DecreeSharding

/// One shard on one node. It owns the shard's `Replica`, the components around it, and the `ClientPort` that sends this node's commands to
/// the shard's leader. It is confined to one thread, on which it also calls storage and the network.
package final class ShardServer: CommandExecutor {
    /// An idle leader sends fewer heartbeats only if the configured staleness bound for reads is at least this. With a tighter bound,
    /// followers need the full rate of heartbeats to stay within it.
    private static let idleModeStalenessBoundMin = TimeSpan.milliseconds(1000)
    /// The limit on a script's Lua instructions, roughly counted, while it runs on the event loop. This many take about 50 µs. The limit is
    /// low because the event loop serves nobody else meanwhile.
    private static let inlineScriptInstructionsMax = 5000

    package private(set) var settings: Settings
    private let replica: Replica
    private let shardClient: any ClientPort
    private let messageTransport: ServiceMessageRouter
    private let timing: any TimingPort
    private var timer = WakeTimer()
    private var applyHistory = ApplyHistory()
    /// Guards against re-entrancy: true while `shardClient` or `replica` is running. A call of `execute` then comes from one of their
    /// callbacks, so it must not deliver queued messages to them.
    private var isHandlingInput: Bool = false
    private let procedurePort: any ProcedurePort
    private let clientProposals: ClientProposalHandler
    private let clientQueries: ClientQueryHandler
    private let localReads: LocalReadHandler
    private let scriptWaitLimiter = ReadOnlyScriptWaitLimiter()
    private let keyChangeReporting: KeyChangeReporting
    private let operatorTasks: OperatorTasks
    private var lostMemberReplacement = LostMemberReplacement()
    private lazy var keySenders: KeySenders = makeKeySenders()
    private var keyRangeProposer: KeyRangeProposer?
    private let snapshotExchange: SnapshotExchange
    private let backupRequests: BackupRequests
    private let tableHashExchange: TableHashExchange
    private let transactionRecovery: TransactionRecovery

    package var onEvent: (ShardEvent) -> Void = { _ in }
    /// Looks up another shard by its ID: one that receives keys from this shard, or another participant of a transaction.
    package var executorOfOtherShard: (ShardID) -> (any CommandExecutor)? = { _ in nil }

    /// Creates the server from the replica's opened directory. The table has reached `rolledUpTo`, and replays the log up to `appliedUpTo`
    /// before it answers anything. `earlierProcessesEndedBy` is a moment by which all earlier processes of this node had ended. `leases` is
    /// shared by the node's replicas, and `ordinal` identifies this one there. Without `leases`, an idle group keeps sending its own
    /// heartbeats.
    package init(
        settings: Settings, recovered: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, earlierProcessesEndedBy: Instant? = nil,
        ledger: any LedgerPort, table: any TablePort,
        snapshots: any SnapshotPort, procedures: any ProcedurePort, network: any NetworkPort, timing: any TimingPort,
        client makeClient: ClientPort.Factory, rounds: RoundBatcher, elections: ElectionLimiter = ElectionLimiter(),
        leases: SharedLeases? = nil, ordinal: Int = 0
    ) {
        procedurePort = procedures
        self.settings = settings
        self.timing = timing
        let messageTransport = ServiceMessageRouter(
            localNode: settings.localNode, shard: settings.shard.id, network: network, timing: timing)
        self.messageTransport = messageTransport
        var groupSettings = settings.paxosSettings
        groupSettings.reads = settings.cluster.reads
        if settings.cluster.stalenessMax < Self.idleModeStalenessBoundMin { groupSettings.idleThreshold = TimeSpan(nanoseconds: .max) }
        replica = Replica(
            Group(
                state: recovered, appliedUpTo: appliedUpTo, rolledUpTo: rolledUpTo, firstMembers: settings.bootstrapMembers,
                otherNodes: settings.nodesWithoutReplica, preferredLeader: settings.shard.preferredLeader, settings: groupSettings,
                heartbeatID: leases?.registerForSharedHeartbeats(ofShard: ordinal), random: timing.random(),
                earlierProcessesEndedBy: earlierProcessesEndedBy,
                at: timing.now),
            settings: settings, recovered: recovered, ledger: ledger, table: table, network: network, timing: timing,
            elections: elections, leases: leases ?? SharedLeases(process: 0), rounds: rounds)
        shardClient = makeClient(settings, timing) { [confirmer = replica.confirmer] in
            messageTransport.send(confirmer.addingVote(to: $0, for: $1), to: $1)
        }
        let publisher = KeyChangePublisher(
            replica, stalenessMax: settings.cluster.stalenessMax, table: table, messageTransport: messageTransport)
        keyChangeReporting = KeyChangeReporting(publisher, replica, shardClient: shardClient, timing: timing)
        tableHashExchange = TableHashExchange(replica, table: table, localClientPort: shardClient, messageTransport: messageTransport)
        self.snapshotExchange = SnapshotExchange(
            replica, peers: settings.peers, snapshotStorage: snapshots, messageTransport: messageTransport)
        localReads = LocalReadHandler(replica, self.snapshotExchange, shardClient: shardClient)
        backupRequests = BackupRequests(shardName: settings.shard.name, replica, self.snapshotExchange)
        transactionRecovery = TransactionRecovery(
            ownShardName: settings.shard.name, timing: timing, procedureTimeout: settings.cluster.procedureTimeout)
        clientProposals = ClientProposalHandler(
            settings, replica, transactionRecovery, procedures: procedures, table: table, messageTransport: messageTransport)
        clientQueries = ClientQueryHandler(
            settings, replica, transactionRecovery, backupRequests, keyChangeReporting, localClientPort: shardClient,
            messageTransport: messageTransport)
        operatorTasks = OperatorTasks(
            shard: settings.shard.name, replica, tableHashExchange, backupRequests, transactionRecovery, keyChangeReporting,
            shardClient: shardClient,
            timing: timing)
        connectComponents()
        shardClient.learnLeaderFromStatus(replica.status)
        if let range = settings.initialKeyRange {
            keyRangeProposer = KeyRangeProposer(range, settings, replica, scriptEngine: procedurePort) { [weak self] in
                self?.execute(.query(.transfers), isLocal: false, completion: $0)
            }
            keyRangeProposer?.executorOfShard = { [weak self] in self?.executorOfOtherShard($0) }
        }
        timing.scheduleEndOfIteration()
    }

    private func connectComponents() {
        snapshotExchange.onProblem = { [unowned self] in reportProblem($0) }
        if settings.shard.id != ClusterDescription.mapID { replica.expiry.onProblem = snapshotExchange.onProblem }
        replica.onAnswer = { [unowned self] in if !clientQueries.interceptAnswer($0) { sendReplicaAnswer($0) } }
        replica.proposals.waitQueue.transactionHoldsLocks = { [unowned self] in transactionRecovery.state(of: $0) != nil }
        keyChangeReporting.onChanges = { [unowned self] in onEvent(.keysChanged($0)) }
        shardClient.onKeysChanged = keyChangeReporting.onChanges
        keyChangeReporting.shardNeedsKeyChanges = { [unowned self] in
            clientQueries.blockedClients?.needsKeyChangeReports ?? false || keySenders.needsKeyChangeReports
        }
        transactionRecovery.executorOfShard = { [weak self] id in id == self?.settings.shard.id ? self : self?.executorOfOtherShard(id) }
        clientQueries.executor = self
        operatorTasks.onPaxosInputHandled = { [unowned self] in handleReplicaRequests() }
    }

    private func reportProblem(_ problem: ShardProblem) { onEvent(.problem(problem)) }

    /// The kinds of storage result that must wake the event loop. The others can wait until the shard's next input or its next deadline.
    package var awaitedCompletions: CompletionWakeFilter { replica.awaitedCompletions }

    /// Lets this replica campaign ahead of the node's others, because commands have waited for it to open.
    package func expediteFirstElection() { replica.expediteFirstElection() }

    // MARK: Settings, messages, storage events and timers

    /// Adopts changed settings: the nodes, the placement of replicas, the shards that receive keys, or the read mode. Limits and timing
    /// must not change.
    package func updateSettings(_ next: Settings) {
        let areReceiversNew =
            next.shardsReceivingKeys.map(\.id) != settings.shardsReceivingKeys.map(\.id)
            || next.shardsReceivingKeys.map(\.keys) != settings.shardsReceivingKeys.map(\.keys)
            || next.mergeTarget?.id != settings.mergeTarget?.id
        settings = next
        if let existing = keyRangeProposer {
            existing.applySettings(next)
        } else {
            procedurePort.setServedRanges(keys: next.possiblyServedKeyRanges)
        }
        shardClient.updateSettings(next)
        snapshotExchange.peers = next.peers
        replica.updateSettings(
            firstMembers: next.bootstrapMembers, otherNodes: next.nodesWithoutReplica, preferredLeader: next.shard.preferredLeader,
            reads: next.cluster.reads)
        if areReceiversNew {
            // Replace the components that copy keys to other shards. The new ones resume each move from its state in the log, as after a
            // change of leader.
            keySenders.updateLeadership(nil)
            keySenders = makeKeySenders()
        }
        handleReplicaRequests()
        timing.scheduleEndOfIteration()
    }

    package func received(_ envelope: Envelope) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        let earlier = replica.status
        replica.received(envelope)
        let needsIteration = replica.hasWorkForEndOfIteration(since: earlier) || timer.wouldFireTooLate(replica.status.deadline)
        handleReplicaRequests()
        if needsIteration { timing.scheduleEndOfIteration() }
        guard settings.cluster.replacement == .automatic, case .introduction(let message) = envelope.message else { return }
        switch LostMemberReplacement.requiredAction(after: message, in: envelope, replica.group) {
        case .replaceLostMember(let node)?: step(.replacementWanted(node))
        case .recreateInLostMembersRole(let isWitness)?: onEvent(.needsRecreationInRole(isWitness: isWitness))
        case .retireOwnDataDirectory?: onEvent(.replaced)
        case nil: break
        }
    }

    package func connectedPeersChanged(with nodes: [NodeID]) {
        keyRangeProposer?.connectedNodes = nodes
        step(.streamsChanged(with: nodes))
    }

    /// Tells the server that its settings now come from the configuration that the whole cluster has agreed on (the *map*), and no longer
    /// only from this node's cluster file. `isDirectoryClaimed` says that the map records this node's present directory, so that no other
    /// one has the shard's keys.
    package func clusterMapBecameKnown(isDirectoryClaimed: Bool) {
        keyRangeProposer?.shardMapBecameKnown(isDirectoryClaimed: isDirectoryClaimed)
    }

    package func peerConnectionClosed(to node: NodeID) {
        shardClient.streamClosed(to: node)
        // Entries that a leader had sent may have been lost with the connection. A quiescent leader has none in flight, so don't wake it.
        let mayHaveLostEntries = replica.status.leads != nil && !replica.status.isQuiescent
        if replica.status.leader == node || mayHaveLostEntries { step(.streamClosed(node)) }
    }

    /// Wakes an idle (quiescent) group, which then sends its own heartbeats again instead of relying on the node's shared ones.
    package func endQuiescence() { step(.quiescenceEndWanted) }

    private func step(_ input: Input) {
        replica.step(input)
        handleReplicaRequests()
        timing.scheduleEndOfIteration()
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let wasHandlingInput = isHandlingInput
        isHandlingInput = true
        defer { isHandlingInput = wasHandlingInput }
        switch message {
        case .propose(let session, let sequence, let previous, let command):
            clientProposals.receiveProposal(
                from: node, session: session, sequence: sequence, previous: previous, command: command,
                refusesScripts: keyRangeProposer?.mustScriptsAwaitKeyRange == true, keysAboutToMove: keySenders.rangesClosedToNewLocks)
        case .query(let token, var query, let connection, let vote):
            if case .script(let sent) = query, let procedure = procedurePort.addingScriptTexts(to: sent.procedure) {
                query = .script(scriptWaitLimiter.addingWaitLimit(makeScriptRead(of: procedure, stepsMax: .max)))
            }
            if settings.nodesWithoutReplica.contains(node) { clientQueries.sendFeatureLevel(to: node) }
            clientQueries.handleQuery(query, token: token, from: node, connection: connection, vote: vote)
        case .outcome, .refused, .waiting, .level, .answer, .queryRefused, .answerTooLarge, .changes:
            shardClient.received(message, from: node)
        case .noReplica: replica.step(.hasNoReplica(node))
        case .replicaIsOpening: replica.step(.peerIsOpening(node))
        case .leads: break
        case .changesWanted: keyChangeReporting.subscribe(node, readingFrom: self)
        case .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .snapshotInProgress, .rowsHash:
            snapshotExchange.received(message, from: node)
        case .tableHash(let slot, let hash, let isCopy):
            tableHashExchange.received(
                TableHash(slot: Slot(slot), value: hash, isFromUnverifiedSnapshot: isCopy), from: node, report: reportProblem)
        case .rowsHashWanted(let slot): tableHashExchange.requestRowsHash(at: Slot(slot), for: node)
        }
    }

    package func handleStorageEvent(_ event: StorageEvent) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        // End the download before the Paxos group learns that it is installed, since the group may immediately ask for another one.
        if case .snapshotInstalled = event { snapshotExchange.endFetch() }
        replica.handleStorageEvent(event)
        handleReplicaRequests()
        switch event {
        case .snapshotSlotDetermined, .snapshotMakingProgressed, .noDiskSpaceForSnapshot, .snapshotReadyToSend, .snapshotChunkRead,
            .snapshotBytesStored,
            .snapshotRefused:
            snapshotExchange.handleStorageEvent(event)
        case .tableJobDone:
            clientProposals.procedureScheduler?.handleFinishedJob()
            handleReplicaRequests()
        case .transactionRecordsChanged(let changes):
            transactionRecovery.applyChanges(changes)
            clientQueries.openTransactionsChanged()
            clientProposals.procedureScheduler?.locksWereReleased()
        case .tableWriteBlockedByReader: clientProposals.procedureScheduler?.interruptRunThatBlocksTable()
        case .tableBatchExceedsFreeSpace(let slot): onEvent(.batchExceedsFreeSpace(after: slot))
        case .fileDamaged(let reason): onEvent(.fileDamaged(reason: reason))
        case .entriesApplied(let slot, _): keyChangeReporting.recordApplied(upTo: slot)
        case .periodicTableHashReady(let hash): tableHashExchange.tableWasHashed(hash)
        case .requestedTableHashReady(let hash): tableHashExchange.answerOldestHashRequest(hash)
        case .tableDurable(let slot): compactLog(durable: slot)
        // Compact as soon as the disk is full. An idle table sends no further `tableDurable`, so the log would otherwise keep the entries
        // that it holds for lagging peers.
        case .freeSpaceChanged(let hasFreeSpace): if !hasFreeSpace { compactLog(durable: replica.log.tableDurableUpTo) }
        case .ledgerCommitted, .ledgerEntriesRead, .readsAnswered, .readsDropped, .longReadAnswered, .readThroughLogAnswered,
            .longCommandNeedsStep,
            .keyExpiryReported, .snapshotInstalled, .rowsViewOpened:
            break
        }
        deliverLocalMessages()
        timing.scheduleEndOfIteration()
    }

    private func compactLog(durable slot: Slot) {
        replica.log.compact(
            durable: slot, tableBytes: replica.table.byteCount,
            neededSlots: snapshotExchange.retainedLogStarts + backupRequests.retainedLogStarts,
            of: replica.group, at: timing.now)
    }

    package func wakeTimerFired() {
        timer.recordFired()
        applyHistory.record(appliedUpTo: replica.group.appliedUpTo, at: timing.now)
        isHandlingInput = true
        localReads.tick()
        shardClient.tick()
        clientQueries.blockedClients?.tick()
        keySenders.tick()
        snapshotExchange.tick()
        tableHashExchange.tick(report: reportProblem)
        endEventLoopIteration()
    }

    package func endEventLoopIteration() {
        isHandlingInput = true
        defer { isHandlingInput = false }
        publishFeatureLevel()
        shardClient.learnLeaderFromStatus(replica.status)
        keySenders.updateLeadership(replica.status.leads)
        replica.proposals.waitQueue.pauseWritesToRanges(keySenders.rangesWithDelayedWrites)
        clientQueries.blockedClients?.refuseAllUnlessLeader()
        keyRangeProposer?.tick()
        transactionRecovery.tick(isLeader: replica.status.leads != nil)
        keyChangeReporting.tick()
        snapshotExchange.setIsLeader(replica.status.leads != nil)
        shardClient.flushBatchedWrites()
        deliverLocalMessages()
        clientProposals.advanceWaitingCommands()
        replica.endEventLoopIteration()
        handleReplicaRequests()
        deliverLocalMessages()
        operatorTasks.answerFinishedHandovers()
        armTimer()
    }

    /// Passes a raised feature level on to `shardClient`, which holds back commands that need it. A leader also tells the nodes that have
    /// no replica.
    private func publishFeatureLevel() {
        guard shardClient.featureLevel < replica.status.level else { return }
        shardClient.raiseFeatureLevel(to: replica.status.level)
        guard replica.status.leads != nil else { return }
        for node in settings.nodesWithoutReplica { messageTransport.send(.level(replica.status.level.rawValue), to: node) }
    }

    private func handleReplicaRequests() {
        for request in replica.takeRequestsForShardServer() {
            switch request {
            case .reportNotice(let notice):
                if case .leads = notice { for node in settings.nodesWithoutReplica { messageTransport.send(.leads, to: node) } }
                if case .logTooLarge(let node, _) = notice { snapshotExchange.recordPeerBehindTruncatedLog(node) }
                if !lostMemberReplacement.suppressIfRepeated(notice) { onEvent(.notice(notice)) }
            case .fetchSnapshot(let need): snapshotExchange.startFetch(need)
            case .determineSnapshotSize(let slot): snapshotExchange.requestSnapshotToLearnSize(atLeast: slot)
            case .keysChanged(let keys):
                clientQueries.blockedClients?.keysChanged(keys)
                keySenders.keysChanged(keys)
                keyChangeReporting.publish(keys)
            }
        }
    }

    /// Delivers the messages that `shardClient` and this node's own replica have sent each other. They are queued so that neither is called
    /// while it is still handling other input.
    private func deliverLocalMessages() {
        while let message = messageTransport.takeNextMessage() { received(message, from: settings.localNode) }
    }

    private func armTimer() {
        // Compare the deadlines one by one, since `min` with many arguments would allocate an array in each iteration of the event loop.
        var deadline = replica.status.deadline
        func include(_ other: Instant?) { if let other, other < deadline { deadline = other } }
        include(replica.expiry.nextTickAt(under: replica.status.leads))
        include(replica.proposals.waitQueue.nextTimeoutCheckAt)
        include(shardClient.nextTickAt)
        include(localReads.nextTickAt)
        include(clientQueries.blockedClients?.deadline)
        include(keyChangeReporting.nextCacheInvalidationAt)
        include(keySenders.deadline)
        include(keyRangeProposer?.deadline)
        include(snapshotExchange.deadline)
        include(tableHashExchange.deadline)
        include(operatorTasks.nextHandoverDeadline)
        include(transactionRecovery.deadline)
        timer.arm(at: deadline, timing)
    }

    // MARK: Executing clients' commands

    /// Whether a read that may be stale, as after `READONLY`, may go to the leader now.
    package var forwardsLocalReadsToLeader: Bool { localReads.mayForwardReads }

    /// Tells this replica that the leader has answered its node's local reads until now. The table must not show older values after those.
    package func recordEarlierForwardedReads() { localReads.recordEarlierForwarding() }

    /// Whether the table is known to be within the staleness bound, so that it can answer reads after `READONLY`.
    package func checkTableIsFreshEnough() -> Bool {
        replica.refreshLeaseIfQuiescent()
        return replica.isWithinStalenessBound
    }

    package var hasLocalTable: Bool { replica.hasTable }

    package func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard !replica.isClosed else { return completion(.failed(.replicaRemoved)) }
        publishFeatureLevel()
        if case .query(let query) = command, isLocal {
            localReads.execute(query, of: connection, completion: completion)
        } else {
            shardClient.execute(command, of: connection, completion: completion)
        }
        // Once a full batch of requests is queued for this node's replica, deliver it. The table's thread can then read while the event
        // loop takes further requests.
        if messageTransport.queuedMessageCount >= ReadQueue.queriesPerTableBatch, !isHandlingInput { deliverLocalMessages() }
        // Schedule the end of the iteration, which sets the timer for the command's timeout. That is needed even if sending failed.
        timing.scheduleEndOfIteration()
    }

    /// The replica's permit, under which the node's other event loops read its table.
    package var readPermit: ReadPermit { replica.readPermit }

    package func tableForInlineReads() -> PermittedTable? { replica.tableForInlineReads() }

    package func answerInline(_ procedure: Procedure) -> InlineAnswer? {
        guard let permitted = replica.tableForInlineReads(), case let point = permitted.readRequirements,
            point.readTime.groupClockMilliseconds > 0
        else { return nil }
        let read = makeScriptRead(of: procedure, stepsMax: Self.inlineScriptInstructionsMax)
        let needed = InlineReadRequirements(
            requiredAppliedSlot: replica.readHorizon.slotToAwait(for: procedure.keys), readTime: point.readTime)
        let outcome = replica.table.readInline(at: needed) { rows, machine in
            let time = machine.clockOffset.shardTime(
                of: max(point.readTime.groupClockMilliseconds, replica.readHorizon.latestEntryTimeMilliseconds))
            return try? read.run(rows, machine, time).outcome
        }
        guard let outcome, outcome != ScriptRead.needsLogEntry else { return nil }
        return InlineAnswer(outcome: outcome, confirmation: permitted.confirmation)
    }

    private func makeScriptRead(of procedure: Procedure, stepsMax: Int) -> ScriptRead {
        guard let port = procedurePort.tableThreadEngine, keyRangeProposer?.mustScriptsAwaitKeyRange != true,
            replica.expiry.clockOffsetFromMonotonic != nil
        else {
            return ScriptRead(procedure)
        }
        let stepsMax = min(stepsMax, replica.limits.procedureInstructionsMax)
        return ScriptRead(procedure, port: port, below: replica.readHorizon, level: replica.status.level, stepsMax: stepsMax)
    }

    private func sendReplicaAnswer(_ answer: ReplicaAnswer) {
        switch answer {
        case .commandApplied(let command, let isLeader):
            if command.kind == .deferredCommandFinished { keySenders.longCommandHasEnded() }
            clientProposals.sendOutcome(command, isLeader: isLeader)
        case .proposalRefused(let origin, let session, let sequence, let refusal):
            clientProposals.refuse(session: session, sequence: sequence, refusal, to: origin)
        case .readAnswered(let id, let outcome): clientQueries.answer(id, with: outcome)
        case .readRefused(let id, let refusal): clientQueries.refuse(id, refusal)
        }
    }

    // MARK: Reporting changed keys to clients

    package func setKeyChangeReporting(_ isWanted: Bool) {
        keyChangeReporting.setReportingToClients(isWanted)
        // Schedule the end of the iteration, which sets the timer that invalidates client-side caches if the table grows stale. An idle
        // replica would not run an iteration otherwise.
        timing.scheduleEndOfIteration()
    }

    /// Suppresses keyspace notifications up to `slot`. The replica has been reopened and may apply those entries again, but this node's
    /// clients have already got their notifications.
    package func suppressKeyspaceEvents(through slot: Slot) {
        if report.appliedUpTo < slot { keyChangeReporting.keyspaceEventsSentUpTo = slot }
    }

    // MARK: Moving keys to other shards

    private func makeKeySenders() -> KeySenders {
        let host = KeySenders.ReplicaOperations(
            execute: { [unowned self] command, isLocal, completion in
                // Turn on the table's reports of changed keys before the first read of keys to copy. Otherwise the copy would miss writes
                // that follow that read.
                if isLocal { keyChangeReporting.turnReportingOnOrOff() }
                execute(command, isLocal: isLocal, completion: completion)
            }, executorOfShard: { [unowned self] in executorOfOtherShard($0) },
            groupClockMilliseconds: { [unowned self] in replica.expiry.expiryClockTime ?? 0 },
            // Once keys have moved, wake all clients in commands such as `BLPOP`, so that they retry at the new shard. No write to those
            // keys will wake them here.
            onKeysHandedOver: { [weak self] in self?.clientQueries.blockedClients?.keysChanged(nil) },
            transactionRecovery: transactionRecovery,
            checkMissingRowsForDamage: { [unowned self] in replica.table.checkForDamage($0) },
            isScriptWithExtraTimeRunning: { [unowned self] in
                replica.proposals.waitQueue.runningScript?.timeLimit?.extraTime ?? .zero >= .milliseconds(1000)
            })
        return KeySenders(settings, host, timing)
    }

    // MARK: Operators' tasks and shutdown

    package func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void) {
        operatorTasks.perform(task, senders: keySenders, dispute: report.tableHashDispute, completion: completion)
        timing.scheduleEndOfIteration()
    }

    /// Hands leadership over if this replica leads. Calls `completion` once it does not lead any more, or after a timeout.
    package func handOverLeadership(completion: @escaping () -> Void) {
        operatorTasks.handOverLeadership(completion: completion)
        timing.scheduleEndOfIteration()
    }

    /// Answers those who wait for a handover or an operator's task, because the node stops.
    package func abandonOperatorTasks() { operatorTasks.close() }

    /// Stops the replica abruptly, as a crash would. Local reads and operators' tasks that still wait get an error.
    package func close() {
        replica.close()
        keySenders.updateLeadership(nil)
        for completion in replica.reads.queue.localCallerCompletions { completion(.failed(.replicaRemoved)) }
        localReads.close()
        operatorTasks.close()
    }

    // MARK: Status reports and metrics

    /// Identifies the group. It is the same on every member for as long as the group exists, and 0 before the group is bootstrapped.
    package var genesisChecksum: UInt64 { replica.group.genesisChecksum }

    package var report: ShardReport {
        ShardReport(
            replica, snapshotExchange, tableHashExchange, keySenders.progress, transactionRecovery.overdueTransactions, applyHistory,
            forwardedReadCount: shardClient.forwardedReadCount,
            timeWaitingToLearnKeyRange: keyRangeProposer?.timeSpentAwaitingRange, at: timing.now)
    }

    package var waitingCommands: [WaitingCommand] { replica.proposals.waitQueue.waitingCommands + shardClient.waitingCommands }

    package var queueLengths: ShardQueueLengths {
        ShardQueueLengths(
            queuedProposals: replica.proposals.count, queuedProposalBytes: replica.proposals.byteCount,
            readsWaitingAtReplica: replica.reads.queue.count,
            ledgerReadsForPeers: replica.log.pendingPeerReadCount, unansweredClientWrites: shardClient.unansweredWriteCount,
            unansweredClientReads: shardClient.unansweredQueryCount,
            pendingLocalReads: replica.reads.queue.localCallerCompletions.count,
            commandsAwaitingFeatureLevel: shardClient.commandsAwaitingFeatureLevel,
            leaderHandoverWaiters: operatorTasks.handoverWaiterCount, snapshotRequests: snapshotExchange.pendingRequestCount,
            loopbackMessages: messageTransport.queuedMessageCount,
            paxosQueueLengths: replica.group.load)
    }
}
