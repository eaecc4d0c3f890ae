package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState
import DecreeSharding

/// One shard on one node. It owns the shard's `Replica` and the components around it, and the client that sends this node's commands to the
/// shard's leader. Confined to one thread: all calls to it, and all its calls to its ports, are made there.
package final class ShardServer: CommandExecutor {
    /// The smallest staleness bound that lets an idle leader send fewer heartbeats. With a tighter bound, followers need the full rate to
    /// stay fresh.
    private static let idleStalenessBoundMin = TimeSpan.milliseconds(1000)
    /// The most steps of a script that runs inline, about 50 µs. The limit is low because the event loop serves nobody else meanwhile.
    private static let inlineScriptStepsMax = 5000

    package private(set) var settings: Settings
    private let replica: Replica
    private let clients: any ClientPort
    private let loopback: Loopback
    private let timing: any TimingPort
    private var timer = WakeTimer()
    /// True while the client or the replica handles input. A command that arrives meanwhile comes from one of their completions, so
    /// `execute` must not deliver local messages to them.
    private var isHandlingInput: Bool = false
    private let procedurePort: (any ProcedurePort)?
    private let proposals: ClientProposals
    private let queries: ClientQueries
    private let scriptReadMeter = ScriptReadMeter()
    private let changes: ChangeReporting
    private let operatorTasks: OperatorTasks
    private var replacement = AutomaticReplacement()
    private lazy var keySenders: KeySenders = makeSenders()
    private var rangeClaim: RangeClaim?
    private let snapshots: SnapshotExchange
    private let backups: BackupRequests
    private let tableHashes: TableHashExchange
    private let transactions: TransactionRecovery

    /// Called with the group's notices, such as an election or the reason why the replica waits.
    package var onNotice: (Notice) -> Void = { _ in }

    /// Called with the keys that have changed, if `reportChanges` is on. The argument is nil if any key may have changed.
    package var onChanges: (KeyChanges?) -> Void {
        get { changes.onChanges }
        set { changes.onChanges = newValue }
    }

    /// Looks up another shard by its ID: one that receives keys from this shard, or another participant of a transaction.
    package var shard: (ShardID) -> (any CommandExecutor)? = { _ in nil }

    /// Called if this empty replica is a witness and has to replace a full member, or the reverse. The owner has to create the replica
    /// again in the given role.
    package var onWrongRole: (_ isWitness: Bool) -> Void = { _ in }
    /// Called if the group has replaced this replica. The owner has to set its directory aside and start an empty replica, which can join.
    package var onReplaced: () -> Void = {}

    /// Called with the reason if the table is damaged. The owner has to close the replica and open it again, which checks or rebuilds the
    /// table.
    package var onTableDamaged: (String) -> Void = { _ in }

    /// Called for problems with tables and snapshots that an operator should know of.
    package var onProblem: (ShardProblem) -> Void = { _ in }

    /// `recovered`, `appliedUpTo` and `rolledUpTo` are what `Storage` found when it opened the replica's directory. Before it answers
    /// anything, the table applies the ledger's rows up to `appliedUpTo`; it has already applied them up to `rolledUpTo`. No earlier
    /// process of this node has run since `aloneSince`. `leases` are shared by the node's replicas, and `ordinal` is this shard's number in
    /// them. Without `leases` the group never becomes quiescent.
    package init(
        settings: Settings, recovered: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, aloneSince: Instant? = nil,
        ledger: any LedgerPort, table: any TablePort,
        snapshots: any SnapshotPort, procedures: (any ProcedurePort)? = nil, network: any NetworkPort, timing: any TimingPort,
        client makeClient: ClientPort.Factory, elections: ElectionLimiter = ElectionLimiter(), leases: SharedLeases? = nil, ordinal: Int = 0
    ) {
        procedurePort = procedures
        self.settings = settings
        self.timing = timing
        let loopback = Loopback(node: settings.node, shard: settings.shard.id, network: network, timing: timing)
        self.loopback = loopback
        var groupSettings = settings.group
        groupSettings.reads = settings.cluster.reads
        if settings.cluster.stalenessMax < Self.idleStalenessBoundMin { groupSettings.idleAfter = TimeSpan(nanoseconds: .max) }
        replica = Replica(
            Group(
                state: recovered, appliedUpTo: appliedUpTo, rolledUpTo: rolledUpTo, firstMembers: settings.firstMembers,
                otherNodes: settings.nodesWithoutReplica, preferredLeader: settings.shard.preferredLeader, settings: groupSettings,
                ticket: leases?.ticket(ofShard: ordinal), random: timing.random(), aloneSince: aloneSince,
                at: timing.now),
            settings: settings, recovered: recovered, ledger: ledger, table: table, network: network, timing: timing,
            elections: elections, leases: leases ?? SharedLeases(process: 0))
        clients = makeClient(settings, timing) { loopback.send($0, to: $1) }
        let publisher = ChangePublisher(
            replica, stalenessMax: settings.cluster.stalenessMax, table: table, loopback: loopback)
        changes = ChangeReporting(publisher, replica, clients: clients, timing: timing)
        tableHashes = TableHashExchange(replica, table: table, client: clients, loopback: loopback)
        self.snapshots = SnapshotExchange(replica, peers: settings.peers, port: snapshots, loopback: loopback)
        backups = BackupRequests(shard: settings.shard.name, replica, self.snapshots)
        transactions = TransactionRecovery(shard: settings.shard.name, timing: timing, requestTimeout: settings.cluster.requestTimeout)
        proposals = ClientProposals(settings, replica, transactions, procedures: procedures, table: table, loopback: loopback)
        queries = ClientQueries(settings, replica, transactions, backups, changes, clients: clients, loopback: loopback)
        operatorTasks = OperatorTasks(
            shard: settings.shard.name, replica, tableHashes, backups, transactions, changes, clients: clients, timing: timing)
        connectComponents()
        clients.followReplicaStatus(replica.status)
        if let range = settings.initialKeyRange {
            rangeClaim = RangeClaim(range, settings, replica, procedures: procedurePort) { [weak self] in
                self?.execute(.query(.transfers), isLocal: false, completion: $0)
            }
            rangeClaim?.executorOfShard = { [weak self] in self?.shard($0) }
        }
        timing.requestIteration()
    }

    private func connectComponents() {
        snapshots.onProblem = { [unowned self] in onProblem($0) }
        if settings.shard.id != ClusterDescription.mapID { replica.expiry.onProblem = snapshots.onProblem }
        replica.onAnswer = { [unowned self] in if !queries.consumeAnswer($0) { answer($0) } }
        replica.proposals.waiting.hasLocks = { [unowned self] in transactions.state(of: $0) != nil }
        clients.onChanges = { [unowned self] in onChanges($0) }
        changes.isNeededByShard = { [unowned self] in queries.blockedClients?.needsKeyChanges ?? false || keySenders.needsChanges }
        transactions.executor = { [weak self] id in id == self?.settings.shard.id ? self : self?.shard(id) }
        queries.executor = self
        operatorTasks.onGroupStepped = { [unowned self] in handleReplicaRequests() }
    }

    /// The storage completions that must wake the event loop. The shard may receive the others later: before its next input, or at its next
    /// deadline.
    package var awaitedCompletions: AwaitedCompletions { replica.awaitedCompletions }

    // MARK: Input

    /// Adopts changed settings: the nodes, the placement of replicas, the shards that receive keys, or the read mode. Limits and timing
    /// must not change.
    package func updateSettings(_ next: Settings) {
        let areReceiversNew =
            next.receivers.map(\.id) != settings.receivers.map(\.id) || next.receivers.map(\.keys) != settings.receivers.map(\.keys)
            || next.mergeTarget?.id != settings.mergeTarget?.id
        settings = next
        if let existing = rangeClaim { existing.applySettings(next) } else { procedurePort?.setServedRanges(keys: next.possibleKeys) }
        clients.updateSettings(next)
        snapshots.peers = next.peers
        replica.updateSettings(
            firstMembers: next.firstMembers, otherNodes: next.nodesWithoutReplica, preferredLeader: next.shard.preferredLeader,
            reads: next.cluster.reads)
        if areReceiversNew {
            // The new senders resume from the log, like those of a new leader.
            keySenders.updateLeadership(nil)
            keySenders = makeSenders()
        }
        handleReplicaRequests()
        timing.requestIteration()
    }

    package func received(_ envelope: Envelope) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        let earlier = replica.status
        replica.received(envelope)
        let needsIteration = replica.needsIteration(since: earlier) || timer.wouldMiss(replica.status.deadline)
        handleReplicaRequests()
        if needsIteration { timing.requestIteration() }
        guard settings.cluster.replacement == .automatic, case .introduction(let message) = envelope.message else { return }
        switch AutomaticReplacement.action(after: message, in: envelope, replica.group) {
        case .replace(let node)?: step(.replacementWanted(node))
        case .changeRole(let isWitness)?: onWrongRole(isWitness)
        case .setAside?: onReplaced()
        case nil: break
        }
    }

    /// Tells the replica to which `nodes` this node now has streams in both directions. The owner calls this at each change.
    package func streamsChanged(with nodes: [NodeID]) {
        rangeClaim?.connectedNodes = nodes
        step(.streamsChanged(with: nodes))
    }

    /// Tells the server that its settings now come from the map that the cluster has agreed on, and not only from this node's cluster file.
    package func mapIsKnown() { rangeClaim?.mapBecameKnown() }

    package func streamClosed(to node: NodeID) { if replica.status.leader == node { step(.streamClosed(node)) } }

    /// Wakes a quiescent group, which then sends its own heartbeats again instead of relying on the node's shared ones.
    package func endQuiescence() { step(.wakeWanted) }

    private func step(_ input: Input) {
        replica.step(input)
        handleReplicaRequests()
        timing.requestIteration()
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let wasHandlingInput = isHandlingInput
        isHandlingInput = true
        defer { isHandlingInput = wasHandlingInput }
        switch message {
        case .propose(let session, let sequence, let previous, let command):
            proposals.receiveProposal(
                from: node, session: session, sequence: sequence, previous: previous, command: command,
                holdsScripts: rangeClaim?.holdsScripts == true, barredKeys: keySenders.keysRefusingNewLocks)
        case .query(let token, var query, let connection):
            if case .script(let sent) = query, let procedure = procedurePort?.addingTexts(to: sent.procedure) {
                query = .script(scriptReadMeter.limitingWait(makeScriptRead(of: procedure, stepsMax: .max)))
            }
            if settings.nodesWithoutReplica.contains(node) { queries.sendFeatureLevel(to: node) }
            queries.handleQuery(query, token: token, from: node, connection: connection)
        case .outcome, .refused, .waiting, .level, .answer, .queryRefused, .answerTooLarge, .changes: clients.received(message, from: node)
        case .noReplica: replica.step(.hasNoReplica(node))
        case .leads: break
        case .changesWanted: changes.subscribe(node, readingFrom: self)
        case .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .rowsHash: snapshots.received(message, from: node)
        case .tableHash(let slot, let hash, let isCopy):
            tableHashes.received(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node, report: onProblem)
        case .rowsHashWanted(let slot): tableHashes.hashRows(at: Slot(slot), for: node)
        }
    }

    package func completed(_ event: StorageEvent) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        // End the fetch before the group learns of the installed snapshot, since the group may immediately ask for another one.
        if case .snapshotInstalled = event { snapshots.endFetch() }
        replica.completed(event)
        handleReplicaRequests()
        switch event {
        case .snapshotSealed, .snapshotLacksSpace, .snapshotOffered, .snapshotRead, .snapshotStored, .snapshotRefused:
            snapshots.handleStorageEvent(event)
        case .jobDone:
            proposals.procedures?.jobDone()
            handleReplicaRequests()
        case .transactionRecordsChanged(let changes):
            transactions.applyChanges(changes)
            queries.openTransactionsChanged()
            proposals.procedures?.keysWereFreed()
        case .tableWaitsForReader: proposals.procedures?.abandonView()
        case .tableDamaged(let reason): onTableDamaged(reason)
        case .applied(let slot, _): changes.recordApplied(upTo: slot)
        case .tableHashed(let hash): tableHashes.tableWasHashed(hash)
        case .rowsHashed(let hash): tableHashes.sendRowsHash(hash)
        case .tableDurable(let slot): compactLog(durable: slot)
        // Compact as soon as the disk is full. An idle table sends no further `tableDurable`, so the log would otherwise keep its tail.
        case .freeSpaceChanged(let hasFreeSpace): if !hasFreeSpace { compactLog(durable: replica.log.durableUpTo) }
        case .ledgerCommitted, .ledgerEntries, .answers, .readsDropped, .longAnswer, .loggedReadAnswered, .stepWantedChanged,
            .expiry, .snapshotInstalled, .viewOpened:
            break
        }
        deliverLocalMessages()
        timing.requestIteration()
    }

    private func compactLog(durable slot: Slot) {
        replica.log.compact(
            durable: slot, tableBytes: replica.table.byteCount, neededSlots: snapshots.neededSlots + backups.neededSlots,
            of: replica.group, at: timing.now)
    }

    package func woke() {
        timer.fired()
        isHandlingInput = true
        clients.tick()
        queries.blockedClients?.tick()
        keySenders.tick()
        snapshots.tick()
        tableHashes.tick(report: onProblem)
        endIteration()
    }

    package func endIteration() {
        isHandlingInput = true
        defer { isHandlingInput = false }
        publishFeatureLevel()
        clients.followReplicaStatus(replica.status)
        keySenders.updateLeadership(replica.status.leads)
        replica.proposals.waiting.throttleWrites(keySenders.throttledKeys)
        queries.blockedClients?.refuseAllUnlessLeader()
        rangeClaim?.tick()
        transactions.tick(isLeader: replica.status.leads != nil)
        changes.tick()
        snapshots.setIsLeader(replica.status.leads != nil)
        clients.flush()
        deliverLocalMessages()
        proposals.advanceWaits()
        replica.endIteration()
        handleReplicaRequests()
        deliverLocalMessages()
        operatorTasks.finishHandovers()
        armTimer()
    }

    /// Passes a raised feature level on to this node's client. A leader also tells the nodes that have no replica.
    private func publishFeatureLevel() {
        guard clients.featureLevel < replica.status.level else { return }
        clients.raiseLevel(to: replica.status.level)
        guard replica.status.leads != nil else { return }
        for node in settings.nodesWithoutReplica { loopback.send(.level(featureLevel), to: node) }
    }

    private func handleReplicaRequests() {
        for request in replica.takeRequests() {
            switch request {
            case .notice(let notice):
                if case .leads = notice { for node in settings.nodesWithoutReplica { loopback.send(.leads, to: node) } }
                if case .logTooLarge(let node, _) = notice { snapshots.recordPeerBehindTruncatedLog(node) }
                if !replacement.suppressIfRepeated(notice) { onNotice(notice) }
            case .snapshot(let need): snapshots.startFetch(need)
            case .snapshotSize(let slot): snapshots.requestSize(atLeast: slot)
            case .keysChanged(let keys):
                queries.blockedClients?.keysChanged(keys)
                keySenders.keysChanged(keys)
                changes.publish(keys)
            }
        }
    }

    /// Delivers the queued messages between this node's client and its own replica. They are queued so that neither is called while it is
    /// still handling other input.
    private func deliverLocalMessages() {
        while let message = loopback.takeNextMessage() { received(message, from: settings.node) }
    }

    private func armTimer() {
        // Find the earliest deadline one by one, since `min` of many arguments would allocate an array in each iteration.
        var deadline: Instant = replica.status.deadline
        func include(_ other: Instant?) { if let other, other < deadline { deadline = other } }
        include(replica.expiry.deadline(under: replica.status.leads))
        include(replica.proposals.waiting.deadline)
        include(clients.deadline)
        include(queries.blockedClients?.deadline)
        include(changes.deadline)
        include(keySenders.deadline)
        include(rangeClaim?.deadline)
        include(snapshots.deadline)
        include(tableHashes.deadline)
        include(operatorTasks.deadline)
        include(transactions.deadline)
        timer.arm(at: deadline, timing)
    }

    // MARK: Commands

    /// Whether local reads go to the leader, because this replica can't answer them. A witness has no table, a replica that fetches a
    /// snapshot has an outdated one, and a non-member gets no heartbeats that bound its staleness. The leader's answer is always fresh
    /// enough.
    package var forwardsLocalReads: Bool {
        replica.isWitness || snapshots.isFetching || !replica.status.isMember && [.notMember, .bootstrapped].contains(replica.status.stage)
    }

    /// Whether the table is known to be within the bound on staleness.
    package func checkFreshness() -> Bool {
        replica.updateLease()
        return replica.isWithinStalenessBound
    }

    package var featureLevel: UInt16 { replica.status.level.rawValue }
    package var hasTable: Bool { replica.hasTable }

    package func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard !replica.isClosed else { return completion(.failed(.replicaRemoved)) }
        publishFeatureLevel()
        if case .query(let query) = command, isLocal, !forwardsLocalReads, replica.status.level >= .v4 || !command.awaitsFourthLevel {
            replica.readLocally(query, waitsForLocks: !query.isOfClient) { [weak self] reply in
                // A read of locked keys goes to the leader, since the keys may never be free here. In the log it gets its turn among the
                // deferred commands.
                guard case .outcome(.failed(.locked)) = reply else { return completion(reply) }
                self?.forwardLockedLocalRead(query, of: connection, completion: completion)
            }
        } else {
            clients.execute(command, of: connection, completion: completion)
        }
        // Deliver a full batch now, so that the table's thread reads while the event loop takes other clients' requests.
        if loopback.count >= ReadQueue.batchSize, !isHandlingInput { deliverLocalMessages() }
        // The iteration sets the timer for the command's deadline, which applies even if the command could not be sent.
        timing.requestIteration()
    }

    /// Sends a local read of locked keys to the leader. If the leader answers that the keys have moved to another shard, this replica is
    /// only behind, and its lock will end. The router would ask this replica where the keys are, learn nothing new, and give up. So the
    /// read then waits here until the lock ends.
    private func forwardLockedLocalRead(_ query: Query, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        clients.execute(.query(query), of: connection) { [weak self] reply in
            guard case .outcome(.failed(.keysElsewhere)) = reply, let self, !replica.isClosed, !forwardsLocalReads else {
                return completion(reply)
            }
            replica.readLocally(query, waitsForLocks: true, completion: completion)
        }
        timing.requestIteration()
    }

    /// The replica's lease, under which the node's other event loops read its table.
    package var readLease: ReadLease { replica.readLease }

    package func leasedTable() -> LeasedTable? { replica.leasedTable }

    package func answerInline(_ procedure: Procedure) -> Outcome? {
        guard replica.status.level >= .v4, let point = replica.leasedTable?.point, point.time.time > 0 else { return nil }
        let read = makeScriptRead(of: procedure, stepsMax: Self.inlineScriptStepsMax)
        let needed = ReadPoint(slot: replica.horizon.requiredSlot(for: procedure.keys), time: point.time)
        let outcome = replica.table.readInline(at: needed) { rows, machine in
            let time = machine.clockOffset.shardTime(of: max(point.time.time, replica.horizon.time))
            return try? read.run(rows, machine, time).outcome
        }
        return outcome == ScriptRead.needsEntry ? nil : outcome
    }

    private func makeScriptRead(of procedure: Procedure, stepsMax: Int) -> ScriptRead {
        guard let port = procedurePort?.budgetedPort, rangeClaim?.holdsScripts != true, replica.expiry.clockLead != nil else {
            return ScriptRead(procedure)
        }
        let stepsMax = min(stepsMax, replica.limits.procedureStepsMax)
        return ScriptRead(procedure, port: port, below: replica.horizon, level: replica.status.level, stepsMax: stepsMax)
    }

    private func answer(_ answer: ReplicaAnswer) {
        switch answer {
        case .applied(let command, let isLeader):
            if command.kind == .deferredOutcome { keySenders.longCommandHasEnded() }
            proposals.sendOutcome(command, isLeader: isLeader)
        case .refused(let origin, let session, let sequence, let refusal):
            proposals.refuse(session: session, sequence: sequence, refusal, to: origin)
        case .read(let id, let outcome): queries.answer(id, with: outcome)
        case .readRefused(let id, let refusal): queries.refuse(id, refusal)
        }
    }

    // MARK: Changed keys

    package func reportChanges(_ isWanted: Bool) {
        changes.reportToClients(isWanted)
        // The iteration sets the timer for invalidating clients' caches. A quiescent replica might otherwise not run one.
        timing.requestIteration()
    }

    /// Suppresses keyspace notifications up to `slot`. An earlier server of this shard in this process has sent them, and this one may
    /// apply the same entries again.
    package func suppressKeyspaceEvents(through slot: Slot) { if report.appliedUpTo < slot { changes.suppressesEventsUpTo = slot } }

    // MARK: Moving keys

    private func makeSenders() -> KeySenders {
        let host = KeySenders.Host(
            execute: { [unowned self] command, isLocal, completion in
                // Turn on the table's change reports before a sender's first read, or the sender would miss writes after that read.
                if isLocal { changes.updateReporting() }
                execute(command, isLocal: isLocal, completion: completion)
            }, shard: { [unowned self] in shard($0) }, time: { [unowned self] in replica.expiry.shardTime ?? 0 },
            // Wake all blocked clients, so that they follow their keys to the new shard. No change of a key would wake them here.
            keysHaveLeft: { [weak self] in self?.queries.blockedClients?.keysChanged(nil) }, transactions: transactions,
            checkMissingRows: { [unowned self] in replica.table.checkForDamage($0) },
            hasLongScript: { [unowned self] in replica.proposals.waiting.runningScript?.overtime?.hasEarnedOneSecond == true })
        return KeySenders(settings, host, timing)
    }

    // MARK: Administration

    package func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        operatorTasks.perform(task, senders: keySenders, dispute: report.dispute, completion: completion)
        timing.requestIteration()
    }

    /// Hands leadership over if this replica leads. Calls `completion` once it does not lead any more, or after a timeout.
    package func handOver(completion: @escaping () -> Void) {
        operatorTasks.handOver(completion: completion)
        timing.requestIteration()
    }

    /// Stops the replica abruptly, as a crash would. Local reads and operators' tasks that still wait get an error.
    package func close() {
        replica.close()
        keySenders.updateLeadership(nil)
        for completion in replica.reads.localCompletions { completion(.failed(.replicaRemoved)) }
        operatorTasks.close()
    }

    // MARK: Status

    /// Identifies the group. It is the same on every member for as long as the group exists, and 0 before the group is bootstrapped.
    package var genesisChecksum: UInt64 { replica.group.genesisChecksum }

    package var report: ShardReport {
        ShardReport(
            replica, snapshots, tableHashes, keySenders.progress, transactions.overdueTransactions,
            forwardedReadCount: clients.forwardedReadCount,
            keyRangeWaitTime: rangeClaim?.rangeWaitTime, at: timing.now)
    }

    package var waits: [Wait] { replica.proposals.waiting.waits + clients.waits }

    package var load: ShardLoad {
        ShardLoad(
            proposals: replica.proposals.count, proposalBytes: replica.proposals.byteCount, reads: replica.reads.count,
            ledgerReads: replica.log.readCount, writes: clients.writeCount, queries: clients.queryCount,
            localReads: replica.reads.localCompletions.count, awaitingLevel: clients.awaitingLevelCount,
            handovers: operatorTasks.handoverCount, snapshots: snapshots.pendingRequestCount, loopback: loopback.count,
            group: replica.group.load)
    }
}
