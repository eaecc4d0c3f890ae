package import Commands
package import Paxos
package import Rows
package import ShardState
import Sharding

/// One shard on one node: its replica, and the client that finds the leader for this node's clients. Confined to one thread: all calls to
/// it, and all its calls to its ports, are made there.
package final class ShardServer: CommandExecutor {
    /// If the staleness bound is below this, idle leaders send as many heartbeats as busy ones.
    private static let stalenessOfIdle = TimeSpan.milliseconds(1000)

    package private(set) var settings: Settings
    private let replica: Replica
    private let clients: any ClientPort
    private let loopback: Loopback
    private let timing: any TimingPort
    private var timer: WakeTimer = WakeTimer()
    /// The client or the replica is handling input. A command that arrives now comes from one of their completions.
    private var isHandlingInput: Bool = false
    private var isClosed: Bool = false
    private let levelGate: FeatureLevelGate
    private let procedurePort: (any ProcedurePort)?
    private let table: any TablePort
    /// Nil before the first procedure that this node has to carry out.
    private var procedures: Procedures?
    /// Nil before the first blocked client.
    private var blockedClients: BlockedClients?
    private lazy var watches: WatchRequests = WatchRequests(
        execute: { [weak self] in self?.execute($0, isLocal: false, completion: $1) }, deliver: { [weak self] in self?.answer($0) })
    /// This node's clients want to know of changed keys.
    private var reportsChanges: Bool = false
    private let publisher: ChangePublisher
    private lazy var senders: KeySenders = makeSenders()
    private var claim: RangeClaim?
    private let snapshots: SnapshotExchange
    private let backups: BackupRequests
    private let hashes: TableHashExchange
    private var handovers: Handovers = Handovers()
    private lazy var transactions: TransactionRecovery = TransactionRecovery(
        shard: settings.shard.name, timing: timing, requestTimeout: settings.cluster.requestTimeout
    ) { [weak self] id in id == self?.settings.shard.id ? self : self?.shard(id) }
    private lazy var keyLists: KeyListReads = KeyListReads(
        transactions, read: { [unowned replica] in replica.read($0, for: $1) }, deliver: { [unowned self] in answer($0) })

    /// Called for elections, and for what the replica waits for.
    package var onNotice: (Notice) -> Void = { _ in }

    /// Called for the keys that this node's replica has changed, if `reportChanges` has asked for it. Nil if any key may have changed.
    package var onChanges: (KeyChanges?) -> Void = { _ in }

    /// Finds the shards that get keys from this one, and the other participants of its transactions.
    package var shard: (ShardID) -> (any CommandExecutor)? = { _ in nil }

    /// Called for problems with tables and snapshots that an operator should know of.
    package var onProblem: (ShardProblem) -> Void = { _ in }

    /// `recovered`, `appliedUpTo` and `rolledUpTo` are what `Storage` found when it opened the replica's directory. Before it answers
    /// anything, the table applies the ledger's rows up to `appliedUpTo`; it has already applied them up to `rolledUpTo`. No earlier
    /// process of this node has run since `aloneSince`. The group can become quiescent if it has its node's `leases`, and its `ordinal` there.
    package init(
        settings: Settings, recovered: LedgerState, appliedUpTo: Slot, rolledUpTo: Slot? = nil, aloneSince: Instant? = nil,
        ledger: any LedgerPort, table: any TablePort,
        snapshots: any SnapshotPort, procedures: (any ProcedurePort)? = nil, network: any NetworkPort, timing: any TimingPort,
        client makeClient: ClientPort.Factory, elections: ElectionLimiter = ElectionLimiter(), leases: SharedLeases? = nil, ordinal: Int = 0
    ) {
        (procedurePort, self.table) = (procedures, table)
        levelGate = FeatureLevelGate(timing: timing, waitingMax: settings.limits.writesMax, timeMax: settings.cluster.requestTimeout)
        self.settings = settings
        self.timing = timing
        let loopback = Loopback(node: settings.node, shard: settings.shard.id, network: network, timing: timing)
        self.loopback = loopback
        var groupSettings = settings.group
        groupSettings.leasedReads = settings.cluster.reads == .lease
        if settings.cluster.stalenessMax < Self.stalenessOfIdle { groupSettings.idleAfter = TimeSpan(nanoseconds: .max) }
        replica = Replica(
            Group(
                state: recovered, appliedUpTo: appliedUpTo, rolledUpTo: rolledUpTo, firstMembers: settings.firstMembers,
                otherNodes: settings.otherNodes, preferredLeader: settings.shard.preferredLeader, settings: groupSettings,
                ticket: leases?.ticket(ofShard: ordinal), random: timing.random(), aloneSince: aloneSince,
                at: timing.now),
            settings: settings, recovered: recovered, ledger: ledger, table: table, network: network, timing: timing,
            elections: elections, leases: leases ?? SharedLeases(process: 0))
        clients = makeClient(settings, timing) { loopback.send($0, to: $1) }
        publisher = ChangePublisher(replica, stalenessMax: settings.cluster.stalenessMax, table: table, loopback: loopback)
        hashes = TableHashExchange(replica, table: table, client: clients, loopback: loopback)
        self.snapshots = SnapshotExchange(replica, peers: settings.peers, port: snapshots, loopback: loopback)
        backups = BackupRequests(shard: settings.shard.name, replica, self.snapshots)
        self.snapshots.onProblem = { [unowned self] in onProblem($0) }
        if settings.shard.id != ClusterDescription.mapID { replica.expiry.onProblem = self.snapshots.onProblem }
        replica.onAnswer = { [unowned self] in
            if !watches.takes($0), !keyLists.takes($0), !backups.takes($0), blockedClients?.typeChecks.takes($0) != true { answer($0) }
        }
        replica.proposals.waiting.hasLocks = { [unowned self] in transactions.state(of: $0) != nil }
        clients.onChanges = { [unowned self] in onChanges($0) }
        if let range = settings.firstRange {
            claim = RangeClaim(range, settings, replica, procedures: procedurePort) { [unowned self] in
                execute(.query(.transfers), isLocal: false, completion: $0)
            }
        }
        timing.requestIteration()
    }

    /// The completions that must wake the event loop. The shard may receive the others later: before its next input, or at its next
    /// deadline.
    package var awaited: AwaitedCompletions { replica.awaited }

    // MARK: Input

    /// Switches to other nodes, another placement or other receivers. Limits and timing have to stay the same.
    package func use(_ next: Settings) {
        let areReceiversNew =
            next.receivers.map(\.id) != settings.receivers.map(\.id) || next.receivers.map(\.keys) != settings.receivers.map(\.keys)
            || next.target?.id != settings.target?.id
        settings = next
        if let claim { claim.use(next) } else { procedurePort?.use(keys: next.possibleKeys) }
        clients.peers = next.peers
        snapshots.peers = next.peers
        replica.use(firstMembers: next.firstMembers, otherNodes: next.otherNodes, preferredLeader: next.shard.preferredLeader)
        if areReceiversNew {
            // The new senders resume from the log, like those of a new leader.
            senders.followLeader(nil)
            senders = makeSenders()
        }
        carryOutRequests()
        timing.requestIteration()
    }

    package func received(_ envelope: Envelope) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        let earlier = replica.status
        replica.received(envelope)
        let needsIteration = replica.needsIteration(since: earlier) || timer.wouldMiss(replica.status.deadline)
        carryOutRequests()
        if needsIteration { timing.requestIteration() }
    }

    /// `nodes` are those with which this node has streams in both directions. Called at each change.
    package func streamsChanged(with nodes: [NodeID]) {
        claim?.connectedNodes = nodes
        step(.streamsChanged(with: nodes))
    }

    /// The node's heartbeats no longer replace those of the group.
    package func endQuiescence() { step(.wakeWanted) }

    private func step(_ input: Input) {
        replica.step(input)
        carryOutRequests()
        timing.requestIteration()
    }

    package func received(_ message: ServiceMessage, from node: NodeID) {
        let wasHandlingInput = isHandlingInput
        isHandlingInput = true
        defer { isHandlingInput = wasHandlingInput }
        switch message {
        case .propose(let session, let sequence, let previous, let command):
            // A command that can't be decoded would stop every replica that applies it.
            guard node == settings.node || SessionCommand.isReadable(command, atLevel: replica.status.level.rawValue) else {
                return loopback.send(.refused(session: session, sequence: sequence, .notLeader(nil)), to: node)
            }
            // The first command opens the session.
            if sequence == 1, node != settings.node, replica.status.leads != nil { loopback.send(.level(featureLevel), to: node) }
            if SessionCommand.isProcedure(command) {
                procedureQueue?.take(from: node, previous: previous, command, isHeld: claim?.holdsScripts == true)
            } else if refusesLocks(of: command) {
                loopback.send(.refused(session: session, sequence: sequence, .busy), to: node)
            } else {
                replica.propose(from: node, session: session, sequence: sequence, previous: previous, command: command)
            }
        case .query(let token, .read(let wait as AwaitElements)):
            blockedClientQueue.take(token, from: node, wait)
            updateChangeReporting()
        case .query(let token, .read(let stop as StopAwaiting)):
            blockedClients?.leave(node, stop)
            loopback.send(.answer(token: token, .done), to: node)
        case .query(let token, .modifiedSlots) where replica.status.level == .v1,
            .query(let token, .part) where replica.status.level == .v1:
            // A new or restored group is about to raise its level, and a node without a replica can't know. Its `WATCH` would get no version.
            loopback.send(.queryRefused(token: token, replica.notLeader), to: node)
        case .query(let token, .part) where replica.status.level < .v3: received(.query(token: token, .count), from: node)
        case .query(let token, .logEnd): backups.findEnd(for: token) { [loopback] in loopback.send($0, to: node) }
        case .query(let token, let query):
            let id = QueryID(node: node, token: token)
            if case .part(let read) = query, let holder = read.holder { transactions.renew(holder) }
            // A node repeats overdue reads. The first copy's answer serves both.
            guard !replica.reads.contains(id) else { return }
            if case .modifiedSlots(let keys) = query, replica.status.level >= .v3 { watches.expect(keys, for: id) }
            if Command.query(query).concernsAllKeys { keyLists.begin(query, for: id) } else { replica.read(query, for: id) }
        case .outcome, .refused, .waiting, .level, .answer, .queryRefused, .answerTooLarge, .changes: clients.received(message, from: node)
        case .noReplica: replica.step(.hasNoReplica(node))
        case .leads: break
        case .changesWanted: subscribe(node)
        case .snapshotWanted, .snapshotChunk, .snapshotUnavailable, .rowsHash: snapshots.received(message, from: node)
        case .tableHash(let slot, let hash, let isCopy):
            hashes.received(TableHash(slot: Slot(slot), value: hash, isCopy: isCopy), from: node, report: onProblem)
        case .rowsHashWanted(let slot): hashes.hashRows(at: Slot(slot), for: node)
        }
    }

    /// Whether a command would newly lock keys that a hand-over or a script waits for. One transaction after the other would never leave them free.
    /// From feature level 4 on, a request that may wait does so behind the script instead.
    private func refusesLocks(of command: [UInt8]) -> Bool {
        guard SessionCommand.takesLocks(command), replica.proposals.waiting.count > 0 || !senders.barredKeys.isEmpty,
            case .twoPhase(let step)? = try? SessionCommand(bytes: command).mutation, step.id.flatMap(transactions.state) == nil
        else { return false }
        let locks: Footprint = step.footprint
        let waits: Bool = step.mayWait && replica.status.level >= .v4
        return senders.barredKeys.contains(where: locks.uses) || !waits && replica.proposals.waiting.barsLocks(locks)
    }

    package func completed(_ event: StorageEvent) {
        isHandlingInput = true
        defer { isHandlingInput = false }
        // This comes before the group learns of it, since the group may want the next snapshot at once.
        if case .snapshotInstalled = event { snapshots.endFetch() }
        replica.completed(event)
        carryOutRequests()
        switch event {
        case .snapshotOffered, .snapshotRead, .snapshotStored, .snapshotRefused: snapshots.completed(event)
        case .jobDone:
            procedures?.jobDone()
            carryOutRequests()
        case .parts(let changes):
            transactions.changed(changes)
            keyLists.partsChanged()
            procedures?.keysWereFreed()
        case .hashed(let hash): hashes.hashed(hash)
        case .rowsHashed(let hash): hashes.rowsHashed(hash)
        case .tableDurable(let slot):
            replica.log.compact(durable: slot, neededSlots: snapshots.neededSlots + backups.neededSlots, of: replica.group, at: timing.now)
        case .ledgerCommitted, .ledgerEntries, .applied, .answers, .pendingQueries, .readsDropped, .longAnswer, .answeredLate, .wantsStep,
            .expiry, .roomChanged, .snapshotInstalled:
            break
        }
        deliverLocal()
        timing.requestIteration()
    }

    package func woke() {
        timer.fired()
        isHandlingInput = true
        clients.tick()
        blockedClients?.tick()
        senders.tick()
        snapshots.tick()
        hashes.tick(report: onProblem)
        endIteration()
    }

    package func endIteration() {
        isHandlingInput = true
        defer { isHandlingInput = false }
        clients.leaderIs(replica.status.leader, isNotMember: !replica.status.isMember)
        senders.followLeader(replica.status.leads)
        shareLevel()
        replica.proposals.waiting.throttle(senders.throttledKeys)
        blockedClients?.followLeader()
        claim?.tick()
        transactions.tick(isLeader: replica.status.leads != nil)
        updateChangeReporting()
        if publisher.expireCaches(hasClients: reportsChanges && hasTable, at: timing.now) { onChanges(nil) }
        for (command, connection, completion) in levelGate.ready(replica.status) {
            execute(command, isLocal: false, connection: connection, completion: completion)
        }
        snapshots.leads(replica.status.leads != nil)
        deliverLocal()
        advanceWaits()
        replica.endIteration()
        carryOutRequests()
        deliverLocal()
        while let done = handovers.takeFinished(isLeader: replica.status.leads != nil, at: timing.now) { done() }
        arm()
    }

    private func advanceWaits() {
        if replica.proposals.waiting.takeTick() {
            procedures?.checkDeadlines()
            for proposal in replica.proposals.waiting.takeAnnouncements() {
                loopback.send(.waiting(session: proposal.session, sequence: proposal.sequence), to: proposal.origin)
            }
        }
        replica.proposals.admitWaiters()
        procedures?.runNext()
    }

    /// Tells this node's clients the group's level. A leader also tells the nodes that have no replica.
    private func shareLevel() {
        guard clients.featureLevel < replica.status.level else { return }
        clients.featureLevel = replica.status.level
        guard replica.status.leads != nil else { return }
        for node in settings.otherNodes { loopback.send(.level(featureLevel), to: node) }
    }

    private func carryOutRequests() {
        for request in replica.takeRequests() {
            switch request {
            case .notice(let notice):
                if case .leads = notice { for node in settings.otherNodes { loopback.send(.leads, to: node) } }
                if case .logTooLarge(let node, _) = notice { snapshots.logOvertook(node) }
                onNotice(notice)
            case .snapshot(let need): snapshots.wanted(need)
            case .snapshotSize(let slot): snapshots.requestSize(atLeast: slot)
            case .keysChanged(let changes):
                blockedClients?.changed(changes)
                senders.changed(changes)
                publisher.publish(changes, at: timing.now)
                onChanges(changes)
            }
        }
    }

    /// Delivers the messages between the client and the leader on this node. They wait in the queue until neither is handling something.
    private func deliverLocal() {
        while let message = loopback.next() { received(message, from: settings.node) }
    }

    private func arm() {
        let deadline = min(
            replica.status.deadline, replica.expiry.deadline(under: replica.status.leads), levelGate.deadline, clients.deadline,
            blockedClients?.deadline ?? .distantFuture, publisher.deadline,
            senders.deadline, claim?.deadline ?? .distantFuture, snapshots.deadline, hashes.deadline,
            replica.proposals.waiting.deadline, handovers.deadline, transactions.deadline)
        timer.arm(at: deadline, timing)
    }

    // MARK: Commands

    /// A witness has no table, and a non-member gets no heartbeats that bound its staleness. The leader's answer is newer in any case.
    package var forwardsLocalReads: Bool {
        replica.isWitness || !replica.status.isMember && [.notMember, .bootstrapped].contains(replica.status.stage)
    }

    package var featureLevel: UInt16 { replica.status.level.rawValue }
    package var hasTable: Bool { replica.status.isMember && !replica.isWitness }

    package func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) {
        guard !isClosed else { return completion(.failed(.replicaRemoved)) }
        // An older leader would end the stream at a command that it does not know.
        if !isLocal, levelGate.holds(command, replica.status) {
            levelGate.take(command, of: connection, completion: completion)
            return timing.requestIteration()
        }
        if case .query(let query) = command, isLocal, !forwardsLocalReads {
            replica.readLocally(query) { [weak self] reply in
                // Its keys may never be free. In the log it has a place among the deferred commands.
                guard case .outcome(.failed(.locked)) = reply else { return completion(reply) }
                self?.clients.execute(command, of: connection, completion: completion)
                self?.timing.requestIteration()
            }
        } else {
            clients.execute(command, of: connection, completion: completion)
        }
        // The table reads for some clients while the event loop still takes requests of others.
        if loopback.count >= ReadQueue.batchSize, !isHandlingInput { deliverLocal() }
        // The command has a deadline, even if it could not be sent.
        timing.requestIteration()
    }

    package func answerAtOnce(_ command: Command) -> Outcome? {
        guard replica.status.leads != nil, !isHandlingInput, !levelGate.holds(command, replica.status) else { return nil }
        return switch command {
        case .query(let query): replica.answerAtOnce(query)
        case .mutation(.procedure(let procedure)): procedures?.answerAtOnce(procedure)
        case .mutation: nil
        }
    }

    private var blockedClientQueue: BlockedClients {
        if let blockedClients { return blockedClients }
        let queue = BlockedClients(replica, loopback: loopback) { [unowned self] query, completion in
            execute(.query(query), isLocal: true) { completion($0.outcome) }
        }
        blockedClients = queue
        return queue
    }

    /// Nil if this node can't carry out procedures.
    private var procedureQueue: Procedures? {
        if procedures == nil, let procedurePort {
            procedures = Procedures(port: procedurePort, replica: replica, table: table, requestTimeout: settings.cluster.requestTimeout)
        }
        return procedures
    }

    private func answer(_ answer: ReplicaAnswer) {
        switch answer {
        case .applied(let command, let isLeader):
            if command.kind == .late { senders.longCommandHasEnded() }
            procedures?.applied(command)
            // A command of this node is answered with the outcome of its own table. Only the leader answers other nodes.
            let origin = NodeID(rawValue: command.session.node)
            guard command.session != .none, isLeader || origin == settings.node else { return }
            loopback.send(.outcome(session: command.session, sequence: command.sequence, command.outcome), to: origin)
        case .unlogged(let call, let reply):
            loopback.send(.outcome(session: call.id.session, sequence: call.id.sequence, .unlogged(reply)), to: call.origin)
        case .refused(let origin, let session, let sequence, let refusal):
            loopback.send(.refused(session: session, sequence: sequence, refusal), to: origin)
        case .read(let id, let outcome) where id.node == settings.node:
            clients.received(.answer(token: id.token, outcome), from: id.node)
        case .read(let id, let outcome): loopback.send(message(answering: id.token, outcome), to: id.node)
        case .readRefused(let id, let refusal):
            let message = ServiceMessage.queryRefused(token: id.token, refusal)
            if id.node == settings.node { clients.received(message, from: id.node) } else { loopback.send(message, to: id.node) }
        }
    }

    private func message(answering token: UInt64, _ outcome: Outcome) -> ServiceMessage {
        let byteCount = outcome.byteCount
        return byteCount <= settings.limits.remoteAnswerBytesMax
            ? .answer(token: token, outcome) : .answerTooLarge(token: token, byteCount: UInt64(byteCount))
    }

    // MARK: Changed keys

    package func reportChanges(_ isWanted: Bool) {
        reportsChanges = isWanted
        updateChangeReporting()
        // A quiescent replica has no other reason to set its timer.
        timing.requestIteration()
    }

    /// The table has to report changes before the other node can rely on them. So the first answer comes after a read of the table.
    private func subscribe(_ node: NodeID) {
        guard hasTable else { return }
        let isNew = publisher.subscribe(node, firstNumber: timing.random(), at: timing.now)
        updateChangeReporting()
        guard isNew else { return publisher.confirmSubscription(of: node) }
        execute(.query(.read(CountExisting(keys: []))), isLocal: true) { [publisher] _ in publisher.confirmSubscription(of: node) }
    }

    private func updateChangeReporting() {
        clients.watchChanges(reportsChanges && !hasTable)
        publisher.updateTable(isNeededLocally: reportsChanges || blockedClients?.isNeeded ?? false || senders.needsChanges)
    }

    // MARK: Moving keys

    private func makeSenders() -> KeySenders {
        let host: KeySenders.Host = KeySenders.Host(
            execute: { [unowned self] command, isLocal, completion in
                // The table has to report changes from a sender's first read on.
                if isLocal { updateChangeReporting() }
                execute(command, isLocal: isLocal, completion: completion)
            }, shard: { [unowned self] in shard($0) }, time: { [unowned self] in replica.expiry.shardTime ?? 0 },
            // Blocked clients have to move to the new shard, and no change of a key would wake them.
            keysHaveLeft: { [weak self] in self?.blockedClients?.changed(nil) }, transactions: transactions)
        return KeySenders(settings, host, timing)
    }

    // MARK: Administration

    package func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void) {
        let name = settings.shard.name
        switch task {
        case .makeSnapshot: backups.makeSnapshot(completion: completion)
        case .readSnapshot(let slot, let offset): backups.readSnapshot(slot: slot, offset: offset, completion: completion)
        case .findLogEnd: backups.findEnd(through: clients, completion: completion)
        case .readLog(let slot): backups.readLog(from: slot, completion: completion)
        case .replace(let node): completion(changeMembers(.replacementWanted(node)))
        case .setMembers(let nodes): completion(changeMembers(.membersWanted(nodes)))
        case .trust(let node):
            if let dispute = report.dispute {
                hashes.trust(node, in: dispute, completion: completion)
            } else {
                completion(.error("this node knows of no tables of \(name) that differ: look with decree status"))
            }
        case .giveKeys(let link):
            completion(refusalOfTransfers ?? senders.start(link))
            updateChangeReporting()
        case .callOff(let receiver):
            if let refusal = refusalOfTransfers { completion(refusal) } else { senders.callOff(receiver, completion: completion) }
        case .decide(let id, let commits): transactions.decide(id, commits: commits, completion: completion)
        }
        timing.requestIteration()
    }

    private var refusalOfTransfers: AdministrationReply? {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        return replica.status.level >= .v3 ? nil : AdministrationReply(.levelIsTooLow)
    }

    private func changeMembers(_ input: Input) -> AdministrationReply {
        guard replica.group.leads != nil else { return .notLeader(replica.group.leader) }
        defer { carryOutRequests() }
        for notice in replica.step(input) {
            switch notice {
            case .replacement(_, .refused(let refusal)), .membersWanted(_, let refusal?): return AdministrationReply(refusal)
            default: break
            }
        }
        return .done
    }

    /// Hands leadership over if this replica leads. Calls `completion` once it does not lead any more, or after a timeout.
    package func handOver(completion: @escaping () -> Void) {
        replica.step(.handoverWanted)
        carryOutRequests()
        handovers.add(until: timing.now + replica.group.settings.handoverTimeout, completion: completion)
        timing.requestIteration()
    }

    /// Call it before the replica is removed. Returns false while it has to stay for its clients; with `isOverdue`, only for their writes.
    /// Otherwise it refuses what still waits, and all later commands: a request of several steps may come back to this server.
    package func close(isOverdue: Bool) -> Bool {
        guard !load.hasClients || isOverdue && !clients.awaitsOutcomes else { return false }
        isClosed = true
        for refuse in levelGate.removeAll() + clients.removeQueries() + replica.reads.localCompletions { refuse(.failed(.replicaRemoved)) }
        return true
    }

    // MARK: Status

    /// Identifies the group. It is the same on every member for as long as the group exists, and 0 before the group is bootstrapped.
    package var genesisChecksum: UInt64 { replica.group.genesisChecksum }

    package var report: ShardReport { ShardReport(replica, snapshots, hashes, senders.progress, transactions.overdue, at: timing.now) }

    package var waits: [Wait] { replica.proposals.waiting.waits + clients.waits }

    package var expiredKeyCount: Int64 { replica.expiry.removedCount }

    package var load: ShardLoad {
        ShardLoad(
            proposals: replica.proposals.count, proposalBytes: replica.proposals.byteCount, reads: replica.reads.count,
            ledgerReads: replica.log.readCount, writes: clients.writeCount, queries: clients.queryCount,
            localReads: replica.reads.localCount, awaitingLevel: levelGate.count,
            handovers: handovers.count, snapshots: snapshots.load, loopback: loopback.count, group: replica.group.load)
    }
}
