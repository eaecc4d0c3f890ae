import DecreeCheckers
import DecreeCommands
import DecreeFaultVFS
import DecreeNodeDirectory
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld

/// One shard in one process of a node: its server, timers, ports and two files.
final class ShardProcess {
    unowned let process: NodeProcess
    let ordinal: Int
    unowned let simulation: Simulation
    /// Nil without a replica.
    private(set) var openServer: ShardServer?
    private var stores: OpenReplica?
    /// The threads of the ledger, the table, its writer, the snapshots and long reads.
    private var threads: [VirtualThread] = []
    private var writerThread: VirtualThread?
    private var commitInFlight: LedgerWrite?
    /// The ledger's number of commits when its whole write-ahead log was last on stable storage.
    private var syncedCommitCount: Int?
    private var powerLossCheck = PowerLossCheck()
    /// The slot up to which the ledger may be compacted.
    private var compactionAllowed = Slot.none
    /// Whether a snapshot is being installed. Which table the ledger names is known only when that has finished.
    private(set) var isInstalling = false

    /// Whether the replica has received a read lease since it last became leader.
    private var wasGrantedReads: Bool = false
    private var isIterationRequested = false
    private var wakeNumber: UInt64 = 0
    private var wakesAt = Instant.distantFuture
    // Counters that detect a shard that spins without progress.
    private var idleIterations = 0
    private var windowStart = Instant.zero
    private var windowWakes = 0
    private(set) var recovered = ""
    /// Set at the end of the process. `process` may be gone from then on.
    var isOver = false
    /// When the replica's previous server ended, in this process or the one before.
    var earlierProcessesEndedBy: Instant?

    init(process: NodeProcess, ordinal: Int) {
        self.process = process
        self.ordinal = ordinal
        simulation = process.simulation
        earlierProcessesEndedBy = process.node.lastProcessEndedAt
    }

    var description: ShardDescription { simulation.cluster.shards[ordinal] }
    var node: SimulatedNode { process.node }
    var isWitness: Bool { simulation.isWitness(node, shard: ordinal) }
    var hasLostVotes: Bool { node.damage?.lost.contains(ordinal) == true && !simulation.isKnown(node, shard: ordinal) }
    /// The number in the name of the table's file.
    var tableGeneration: UInt64 = 1
    var label: String { "\(node.id)/\(description.name)" }

    var ledgerPath: String { simulation.ledgerPath(ofShard: ordinal) }
    var tablePath: String { simulation.tablePath(ofShard: ordinal, generation: tableGeneration) }
    /// The ledger's compacted slot and table generation. Nil if the ledger can't be read at the moment.
    private var ledgerPoints: LedgerPoints? { simulation.peek(at: node) { try? LedgerPoints(path: ledgerPath, vfs: process.vfs.name) } }

    var server: ShardServer {
        guard let openServer else { preconditionFailure("a shard is used once it is open") }
        return openServer
    }

    func open(_ environment: StorageEnvironment, _ handlers: StorageHandlers) throws(StorageError) {
        let ledgerThread = VirtualThread(process: process) { [unowned node] in node.random.span(node.ledgerDelay) }
        let tableThread = VirtualThread(process: process) { [unowned node] in node.random.span(node.tableDelay) }
        let writerThread = VirtualThread(process: process) { [unowned node] in node.random.span(node.tableDelay) }
        let snapshotThread = VirtualThread(process: process) { [unowned node] in node.random.span(node.tableDelay) }
        let readerThread = VirtualThread(process: process) { [unowned node] in
            // A slow read lasts long enough for several entries to be applied meanwhile.
            node.random.isTrue(perMille: 300) ? node.random.span(10_000...150_000) : node.random.span(node.tableDelay) * 4
        }
        let owner = ReplicaOwner(simulation.cluster, node.description, description)
        let bytesBefore = node.bytesWrittenToLogs
        let stores = try ReplicaDirectory(nodeDirectory: "/node", owner: owner, createsReplicaAsWitness: isWitness).open(
            ledgerExecutor: ledgerThread.executor, tableExecutor: tableThread.executor, writerExecutor: writerThread.executor,
            snapshotExecutor: snapshotThread.executor, readerExecutor: readerThread.executor, handlers: handlers, environment: environment,
            hashEvery: TableHashCheck.every, random: { node.random.next() })
        // A real process ends immediately if a store fails while it opens.
        if let failure = process.reports.failure { throw failure }
        recovered =
            "\(description.name) promised \(stores.ledgerState.promise), chosen \(stores.ledgerState.chosenUpTo), \(stores.ledgerState.entries.count) more"
        let problems = simulation.peek(at: node) {
            simulation.checkRecovered(stores.ledgerState, appliedUpTo: stores.backgroundReplayLastSlot, of: self)
        }
        problems.forEach(check)
        if stores.backgroundReplayLastSlot < stores.ledgerState.compactedUpTo, let ledgerPoints { powerLossCheck.points = ledgerPoints }
        ledgerThread.file = node.fileCheck(ledgerPath)
        writerThread.file = node.fileCheck(tablePath)
        // A long read keeps a transaction open, like any other reader.
        readerThread.willWork = { [unowned self] in
            node.fileCheck(tablePath).readerOpened(framesMax: simulation.limits.storage.tableWALFramesMax)
        }
        for file in [ledgerThread.file, writerThread.file] {
            file?.processStarted()
            check(file?.logProblem(since: bytesBefore))
        }
        ledgerThread.inspect = { [unowned self] in inspectLedger() }
        self.stores = stores
        self.writerThread = writerThread
        threads = [ledgerThread, tableThread, writerThread, snapshotThread, readerThread]
    }

    /// Creates the settings and connects the server, which `ShardHost` does in whole-node runs.
    func startServerWithoutHost() {
        let history = simulation.map(at: node.id).history
        let cluster = simulation.cluster
        let settings = ShardServer.Settings(
            shard: description, localNode: node.id, clusterNodes: cluster.nodes.map(\.id), cluster: node.settings(ofShard: ordinal),
            paxosSettings: process.groupSettings,
            limits: simulation.limits.shard, shardsReceivingKeys: history.receivers(of: description),
            mergeTarget: history.target(of: description),
            initialKeyRange: simulation.options.movesKeys ? cluster.history.initialRange(of: description) : nil)
        let server = startServer(settings, procedures: self, client: ShardClients.init)
        server?.clusterMapBecameKnown(isDirectoryClaimed: true)
        server?.executorOfOtherShard = { [weak process] in process?.anyRouter?.directShardExecutor($0) }
        server?.onEvent = { [unowned self] event in
            if case .notice(let notice) = event { record(notice) }
            guard case .fileDamaged(let reason) = event else { return }
            // Only a host opens a replica again, so the process starts again instead.
            node.tableFailed(reason)
            simulation.after(.zero) { [weak process] in if let process, !process.isOver { process.node.restart() } }
        }
    }

    func record(_ notice: Notice) {
        if case .leads(let ballot) = notice {
            wasGrantedReads = false
            simulation.leads(ballot, knowing: server.report.chosenUpTo, shard: ordinal)
        }
        simulation.note("\(label) \(notice)")
    }

    /// Nil unless the files are open.
    func startServer(_ settings: ShardServer.Settings, procedures: @autoclosure () -> any ProcedurePort, client: ClientPort.Factory)
        -> ShardServer?
    {
        guard let stores else { return nil }
        let server = ShardServer(
            settings: settings, recovered: stores.ledgerState, appliedUpTo: stores.backgroundReplayLastSlot,
            rolledUpTo: stores.appliedUpToAtOpen,
            earlierProcessesEndedBy: earlierProcessesEndedBy, ledger: self, table: self, snapshots: self,
            procedures: procedures(), network: self, timing: self, client: client,
            rounds: process.roundBatcher, elections: process.elections, leases: process.leases, ordinal: ordinal)
        openServer = server
        return server
    }

    /// Opens a long-lived reader on the table or the ledger. Nil if the file can't be read at the moment.
    func beginReading(ofTable: Bool) -> LongReader? {
        let path = ofTable ? tablePath : ledgerPath
        let limits = simulation.limits.storage
        guard let reader = try? LongReader(path: path, vfs: process.vfs.name) else { return nil }
        node.fileCheck(path).readerOpened(framesMax: ofTable ? limits.tableWALFramesMax : limits.ledgerWALFramesMax)
        return reader
    }

    /// Reports a violation at this replica, if there is one.
    func check(_ problem: String?) { if let problem { simulation.fail("\(problem) (\(label))") } }

    /// Resets the spin detector: a client's command justifies an event loop iteration, even if it is refused immediately.
    func tookCommand() { idleIterations = 0 }

    func completed(_ event: StorageEvent) {
        idleIterations = 0
        if case .ledgerCommitted = event, let write = commitInFlight {
            commitInFlight = nil
            check(node.acceptors[ordinal].synced(write, &simulation.votes[ordinal]))
            simulation.note("\(label) has synced write \(write.number)")
        }
        if case .periodicTableHashReady(let hash) = event, !isWitness, node.damage?.wrongRows[ordinal] == nil {
            check(simulation.tableHashes[ordinal].note(hash, of: simulation.chosen[ordinal]))
        }
        if case .snapshotInstalled(let snapshot) = event { installed(snapshot) }
        if case .snapshotRefused = event { isInstalling = false }
        server.handleStorageEvent(event)
        if case .readsAnswered = event { simulation.checkLease(ordinal, of: server) }
    }

    /// Whether all of the ledger's commits are on stable storage. An attempt that hit a full disk leaves frames that belong to no commit.
    /// They stay unsynced if the next write changes no page.
    var areCommitsSynced: Bool { isLogSynced || syncedCommitCount != nil && syncedCommitCount == stores?.ledger.commitCount }

    private var isLogSynced: Bool { node.disk.isSynced(ledgerPath + "-wal") }

    /// Checks compaction, but only while the ledger may change its compacted slot or the table that it names.
    private func inspectLedger() {
        if isLogSynced { syncedCommitCount = stores?.ledger.commitCount }
        guard node.damage?.hasBadPages != true else { return }
        guard isInstalling || compactionAllowed > powerLossCheck.points.compactedUpTo else { return }
        do {
            let problem = try simulation.peek(at: node) {
                try powerLossCheck.problem(simulation, ordinal, node.disk, vfs: process.vfs.name) { node.checkRandom.next() }
            }
            check(problem)
        } catch {
            check("tables: the ledger can't be read: \(error)")
        }
    }

    /// Switches the checks to the table file that came with the snapshot.
    private func installed(_ snapshot: InstalledSnapshot) {
        isInstalling = false
        node.acceptors[ordinal].installed(snapshot.slot)
        guard let ledgerPoints else { return }
        tableGeneration = ledgerPoints.tableGeneration
        writerThread?.file = node.fileCheck(tablePath)
        writerThread?.file?.processStarted()
        if !isWitness, let peak = simulation.tablePeaks[ordinal] { writerThread?.file?.hasHeld(peak) }
        simulation.whole?.record(.snapshot, ordinal: ordinal)
        simulation.count(isWitness ? "witness skips slots" : "snapshot installed")
    }

    func received(_ envelope: Envelope) {
        idleIterations = 0
        // Before the group exists, other nodes have no replica of it.
        if process.host == nil, simulation.votes[ordinal].configurations.isEmpty,
            !simulation.cluster.nodes(of: description).contains(node.id)
        {
            if case .introduction(let message) = envelope.message, message.wantsAnswer {
                simulation.transport.send(.noReplica, shard: description.id, from: node, to: envelope.from.node)
            }
            return
        }
        node.acceptors[ordinal].record(envelope.message)
        simulation.leases[ordinal].record(envelope.message, at: node.id)
        server.received(envelope)
        if case .heartbeatReply = envelope.message { simulation.checkLease(ordinal, of: server) }
        guard case .readGrant = envelope.message else { return }
        wasGrantedReads = true
        simulation.checkLease(ordinal, of: server)
    }

    func received(_ message: ServiceMessage, from sender: NodeID) {
        idleIterations = 0
        server.received(message, from: sender)
    }

    func fetchStorageWork() { for thread in threads { thread.fetch() } }

    func end() {
        isOver = true
        for thread in threads { thread.drop() }
    }

    /// Breaks reference cycles: server and ports refer to each other, and the server holds the files.
    func release() {
        openServer = nil
        stores = nil
        threads = []
        writerThread = nil
    }
}

extension ShardProcess: LedgerPort, TablePort {
    func commit(_ write: LedgerWrite) {
        if commitInFlight != nil { simulation.fail("ports: \(label) has two writes under way") }
        commitInFlight = write
        check(simulation.levelProblem(write.entries, shard: ordinal))
        check(simulation.sizeProblem(write.entries))
        if let promise = write.promise { simulation.leases[ordinal].writes(promise, at: node.id, simulation.now) }
        check(node.acceptors[ordinal].commits(write, &simulation.votes[ordinal]))
        stores?.ledger.commit(write)
    }

    func read(_ request: LedgerReadRequest) { stores?.ledger.read(request) }

    func apply(_ entries: [SlottedEntry]) {
        let former = simulation.chosen[ordinal].lastSlot
        for row in entries { check(simulation.checkMayBeApplied(row, ofShard: ordinal, by: node)) }
        if simulation.chosen[ordinal].lastSlot > former { simulation.checkHorizons(ordinal, appliedBy: node.id, after: former) }
        stores?.table.apply(entries)
    }

    func read(_ queries: [Query], at time: ReadTime) {
        if time.failsOnUnloggedExpiry, wasGrantedReads { simulation.statistics.holderReads += 1 }
        stores?.table.read(queries, at: time)
    }

    var knowsServedKeyRange: Bool { stores?.table.knowsServedKeyRange ?? false }

    func dropOldestReads(keeping count: Int) { stores?.table.dropOldestReads(keeping: count) }

    func readOnSeparateThread(_ query: Query, at time: ReadTime) {
        simulation.count("long read on a view")
        stores?.table.readOnSeparateThread(query, at: time)
    }

    func run(_ job: any TableJob) { stores?.table.run(job) }

    func openRowsView() {
        simulation.count("script reads a view")
        node.fileCheck(tablePath).readerOpened(framesMax: simulation.limits.storage.tableWALFramesMax)
        stores?.table.openRowsView()
    }

    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        let outcome = stores?.table.answerInline(query, at: point)
        if outcome != nil, wasGrantedReads { simulation.statistics.holderReads += 1 }
        return outcome
    }

    func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        let isRead = stores?.table.withStringValue(of: key, at: point, to: body) ?? false
        if isRead, wasGrantedReads { simulation.statistics.holderReads += 1 }
        return isRead
    }

    func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        stores?.table.readInline(at: point, read)
    }

    func setKeyChangeReporting(_ isWanted: Bool) { stores?.table.setKeyChangeReporting(isWanted) }
    func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToOffsetTTLWrites onlyDebt: Bool) {
        stores?.table.findExpiredKeys(at: time, includingReported: fromStart, onlyToOffsetTTLWrites: onlyDebt)
    }
    func checkForDamage(_ missing: MissingRows) { stores?.table.checkForDamage(missing) }
    func requestTableHash(at slot: Slot) { stores?.table.requestTableHash(at: slot) }
}

extension ShardProcess: SnapshotPort {
    func compact(upTo slot: Slot, durableUpTo: Slot) {
        compactionAllowed = max(compactionAllowed, slot)
        stores?.ledger.compact(upTo: slot, durableUpTo: durableUpTo)
    }

    func setExtraLogAllowance(bytes count: Int) { stores?.ledger.setExtraLogAllowance(bytes: count) }
    var byteCount: Int { stores?.table.byteCount ?? 0 }
    func findOrMakeSnapshot(atLeast: Slot, mustBeNew isFresh: Bool) {
        stores?.snapshots.findOrMakeSnapshot(atLeast: atLeast, mustBeNew: isFresh)
    }
    func read(_ request: SnapshotChunkRequest) { stores?.snapshots.read(request) }
    func noPeerHasSnapshot() { stores?.snapshots.noPeerHasSnapshot() }
    func store(_ chunk: SnapshotChunk) { stores?.snapshots.store(chunk) }
    func install(slot: Slot, replayThrough: Slot) {
        isInstalling = true
        stores?.snapshots.install(slot: slot, replayThrough: replayThrough)
    }
    func recordVerificationResult(_ slot: Slot, _ judgement: SnapshotVerificationResult) {
        stores?.snapshots.recordVerificationResult(slot, judgement)
    }
}

extension ShardProcess: NetworkPort {
    func flush() {}

    func send(_ envelope: Envelope, shard: ShardID) {
        if envelope.message.isVote, hasLostVotes {
            simulation.fail("votes: \(label) has lost its ledger, or what it held, and says \(envelope.message)")
        }
        if let problem = simulation.leases[ordinal].sends(envelope.message, by: node.acceptors[ordinal].voter), simulation.areLeasesSafe {
            simulation.fail("\(problem) (\(description.name))")
        }
        if case .handover = envelope.message, simulation.isWitness(simulation.node(envelope.to.node), shard: ordinal) {
            simulation.fail("witnesses: \(label) hands leadership over to one")
        }
        switch envelope.message {
        case .heartbeat: simulation.checkLease(ordinal, of: server)
        case .prepare, .promise: simulation.checkLeases(ordinal, besides: node.id)
        default: break
        }
        if let openServer { check(simulation.horizonProblem(envelope.message, of: openServer, shard: ordinal)) }
        check(node.acceptors[ordinal].sends(envelope.message, &simulation.votes[ordinal]))
        simulation.transport.send(envelope, shard: shard, from: node)
        simulation.faults?.sent(envelope.message, by: node, shard: ordinal)
    }

    func send(_ message: ServiceMessage, to receiver: NodeID, shard: ShardID) {
        if isWitness, message.needsRows { simulation.fail("witnesses: \(label) has no rows, and sends \(message)") }
        if case .query(_, _, _, let vote?) = message { checkVote(for: Ballot(round: vote.ballotRound, node: receiver)) }
        check(simulation.sizeProblem(message, to: receiver, shard: ordinal))
        simulation.transport.send(message, shard: shard, from: node, to: receiver)
        simulation.faults?.sent(message, by: node)
    }
}

extension ShardProcess: TimingPort {
    var now: Instant { node.clock.local(simulation.now) }

    var wallClockStamp: Stamp { Stamp(rawValue: node.wallClockMicroseconds / 1000) }

    /// Random numbers, which also randomize the election timeout. While elections are crowded, the timeouts of all replicas end almost at
    /// the same time.
    func random() -> UInt64 {
        let number = node.random.next()
        guard simulation.areElectionsCrowded else { return number }
        return number - number % UInt64(Settings().electionJitter.nanoseconds) + UInt64(node.random.below(2_000_000))
    }

    func scheduleEndOfIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        perform(at: simulation.now + node.random.span(1...30)) { $0.iterate() }
    }

    /// A node's event loop may take further input before its round ends.
    func runAfterAllShardsEndIteration(_ work: @escaping () -> Void) {
        perform(at: simulation.now + node.random.span(1...30)) { if $0.openServer != nil { work() } }
    }

    private func iterate() {
        guard openServer != nil else { return }
        isIterationRequested = false
        idleIterations += 1
        if idleIterations > 200 { simulation.fail("progress: \(label) requests one iteration after another, and nothing happens") }
        server.endEventLoopIteration()
        check(simulation.loadCheck.problem(server.queueLengths))
    }

    func wake(at instant: Instant) {
        wakeNumber += 1
        wakesAt = instant
        guard instant != .distantFuture else { return }
        perform(at: node.wakeTime(for: instant)) { [wakeNumber] in $0.woke(wakeNumber) }
    }

    /// Runs `body` on the event loop at this true time, unless the replica is gone by then.
    private func perform(at instant: Instant, _ body: @escaping (ShardProcess) -> Void) {
        simulation.agenda.add(at: instant) { [weak self] in
            guard let self, !isOver else { return }
            process.perform { [weak self] in self.map(body) }
        }
    }

    func clockHasChanged() { wake(at: wakesAt) }

    private func woke(_ number: UInt64) {
        guard number == wakeNumber, openServer != nil else { return }
        wakesAt = .distantFuture
        // A timer also justifies an iteration, as for the retries of a leader that awaits its key range. The check below limits those.
        idleIterations = 0
        if simulation.now - windowStart > .milliseconds(10) {
            windowStart = simulation.now
            windowWakes = 0
        }
        windowWakes += 1
        if windowWakes > 500 { simulation.fail("progress: \(label) wakes \(windowWakes) times in 10 ms: a deadline that does not move") }
        server.wakeTimerFired()
    }
}

extension ServiceMessage {
    fileprivate var needsRows: Bool {
        switch self {
        case .tableHash, .rowsHash, .changes, .outcome: true
        case .snapshotChunk(let chunk): WitnessLogStart(bytes: chunk.bytes) == nil
        default: false
        }
    }
}

extension Message {
    /// Whether the message counts towards a quorum, or relies on one.
    fileprivate var isVote: Bool {
        switch self {
        case .preVoteReply(let message): message.isGranted
        case .prepare, .promise, .accept, .accepted, .heartbeat, .heartbeatReply, .handover, .mark, .readGrant: true
        // A replica may send a pre-vote before it learns that it is an older copy. No other replica answers it.
        case .preVote, .introduction, .rejection, .fetch, .chosenEntries: false
        }
    }
}
