import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }
func set(_ key: String, _ value: String) -> Mutation { .write(SetString(key: bytes(key), value: bytes(value))) }

final class MemoryView: RowsView {
    private let rows: MemoryRows?

    init(_ rows: MemoryRows?) { self.rows = rows }

    private func readable() throws -> MemoryRows { if let rows { rows } else { throw CancellationError() } }

    func row(of key: Key) throws -> FoundRow? { try readable().found(at: key, reading: .max) }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? { try readable().element(at: subkey, of: collection) }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try readable().elements(in: range, of: collection, limit: limit)
    }

    func answer(_ query: Query, _ machine: StateMachine) throws -> Outcome { try machine.answer(query, from: readable()) }

    func withRows<Value>(_ body: (any ReadableRows) throws -> Value) throws -> Value { try body(readable()) }
}

/// A shard server whose ports are controlled by the test. Its group has either one member, which elects itself, or three. With three, this
/// is the first member, and the test simulates the others.
final class LoneShard: ProcedurePort, LedgerPort, TablePort, SnapshotPort, NetworkPort, TimingPort {
    private(set) var server: ShardServer!
    /// The clients outlive the server, as on a node.
    private(set) var clients: ShardClients!
    private(set) var compactions: [(upTo: Slot, durable: Slot)] = []
    private(set) var snapshotCalls: [String] = []
    private(set) var sent: [(message: ServiceMessage, to: NodeID)] = []
    private(set) var problems: [ShardProblem] = []
    private(set) var keysOfScripts: [KeyRange] = []
    /// The table's answer to every request for a hash, whatever the slot.
    var rowsHash: TableHash?
    /// The number of entries in each batch that was handed to the table.
    private(set) var applied: [Int] = []
    /// The encoded commands in those batches.
    private(set) var commands: [[UInt8]] = []
    /// Called once, when the table has applied its next batch and the server does not know yet.
    var whileApplying: (() -> Void)?
    private var pending: [() -> Void] = []
    private var appliedUpTo = Slot.none
    private var machine = StateMachine()
    private var rows = MemoryRows()
    private var isIterationRequested = false
    private var reportsChanges = false
    private var randomCount: UInt64 = 0
    private var wakesAt = Instant.distantFuture

    var now = Instant(nanoseconds: 1_000_000_000)
    /// How far the wall clock is ahead of `now`.
    var wallClockLead = TimeSpan.zero
    var wallClockStamp: Stamp { Stamp(rawValue: UInt64((now + wallClockLead).nanoseconds / 1_000_000)) }
    /// Returns a different number each time, but all of them give the same election timeout.
    func random() -> UInt64 {
        randomCount += 1
        return 7 + randomCount * UInt64(DecreePaxos.Settings().electionJitter.nanoseconds)
    }

    /// - Parameter awaiting: If not `.none`, the ledger is complete up to this slot, but the table is lost.
    init(
        nodes: Int = 1, awaiting: Slot = .none, limits: ShardLimits = ShardLimits(), supportedLevel: FeatureLevel = .newest,
        reads: ReadMode = .lease, firstRange: KeyRange? = nil, elections: ElectionLimiter = ElectionLimiter(), isWitness: Bool = false,
        requestTimeout: TimeSpan? = nil
    ) throws {
        let incarnation = Incarnation(random: 11, isWitness: isWitness)
        let own = ReplicaIdentity(node: NodeID(rawValue: 1), incarnation: incarnation, boot: Boot(rawValue: 1))
        let shard = ShardDescription(id: ShardID(name: "shard1"), name: "shard1", keys: try KeyRange(text: "*"), preferredLeader: nil)
        let members = (1...UInt16(nodes)).map {
            Configuration.Member(node: NodeID(rawValue: $0), incarnation: $0 == 1 ? incarnation : Incarnation(rawValue: 11))
        }
        let isNew = awaiting == .none && !isWitness
        let recovered = LedgerState(
            identity: own, promise: .zero, recordedChosenUpTo: awaiting, appliedUpTo: .none,
            membership: isNew ? Membership(stage: .bootstrapping, genesis: []) : Membership(stage: .bootstrapped, genesis: members),
            configurations: isNew ? [] : [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))],
            rows: [], compactedUpTo: awaiting)
        var group = DecreePaxos.Settings()
        group.supportedLevel = supportedLevel
        var cluster = ClusterSettings()
        if let requestTimeout { cluster.requestTimeout = requestTimeout }
        cluster.reads = reads
        server = ShardServer(
            settings: ShardServer.Settings(
                shard: shard, localNode: own.node, clusterNodes: (1...UInt16(nodes)).map(NodeID.init(rawValue:)), cluster: cluster,
                paxosSettings: group, limits: limits, initialKeyRange: firstRange),
            recovered: recovered, appliedUpTo: .none, ledger: self, table: self, snapshots: self, procedures: self,
            network: self, timing: self,
            client: { [unowned self] in
                clients = ShardClients($0, $1, send: $2)
                return clients
            }, rounds: RoundBatcher(roles: PublishedRoles(), runAtEndOfIteration: { _ in }, beginRound: { _, _ in }), elections: elections)
        server.onEvent = { [unowned self] in if case .problem(let problem) = $0 { problems.append(problem) } }
    }

    var knowsServedKeyRange: Bool { machine.transfers.initialTransfer != nil }

    func setServedRanges(keys: [KeyRange]) { keysOfScripts = keys }

    /// Lets time pass, and does everything that becomes due.
    func run(for span: TimeSpan = .milliseconds(2_000)) {
        let end = now + span
        while true {
            if !pending.isEmpty {
                pending.removeFirst()()
            } else if isIterationRequested {
                isIterationRequested = false
                server.endEventLoopIteration()
            } else if wakesAt <= end {
                now = max(now, wakesAt)
                wakesAt = .distantFuture
                server.wakeTimerFired()
            } else {
                now = end
                return
            }
        }
    }

    func ask(_ mutation: Mutation) -> ServiceReply? {
        var reply: ServiceReply?
        server.execute(.mutation(mutation), isLocal: false) { reply = $0 }
        run()
        return reply
    }

    func administer(_ task: ShardOperatorTask) -> AdministrationReply? {
        var reply: AdministrationReply?
        server.administer(task) { reply = $0 }
        run()
        return reply
    }

    /// Runs `work` before the next iteration.
    func soon(_ work: @escaping () -> Void) { pending.append(work) }

    func tell(_ event: StorageEvent) {
        server.handleStorageEvent(event)
        run()
    }

    func hear(_ message: ServiceMessage, from node: UInt16) {
        server.received(message, from: NodeID(rawValue: node))
        run()
    }

    /// The running procedures, each on one key. The test finishes one with the key's new value.
    private(set) var running: [(key: [UInt8], found: FoundRow?, finish: (String) -> Void)] = []

    func finishProcedure(with number: String) {
        running.removeFirst().finish(number)
        run(for: .milliseconds(0))
    }

    /// If set, this port runs the procedures.
    var procedurePort: (any ProcedurePort)?

    func runOnScriptThread<Value: Sendable>(_ work: @escaping @Sendable () -> Value, completion: @escaping (Value) -> Void) {
        if let procedurePort { procedurePort.runOnScriptThread(work, completion: completion) } else { completion(work()) }
    }

    /// Closes and drops the server, as when the replica moves to another node.
    func removeServer() {
        server.close()
        pending = []
        server = nil
    }

    /// If set, procedures try this engine first.
    var tableThreadEngine: (any BudgetedProcedurePort)?
    /// The sources of scripts that this node has, by their hashes.
    var scripts: [Bytes: Bytes] = [:]

    // MARK: Ports

    var scriptKillCallCount: Int { procedurePort?.scriptKillCallCount ?? 0 }

    func scriptText(of source: Procedure.Source) -> Bytes? { source.text ?? scripts[source.hash] }

    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {
        if let procedurePort { return procedurePort.run(procedure, on: view, killCalls: killCalls, completion: completion) }
        let key = procedure.keys[0]
        let row = try? view.row(of: key)
        func finish(_ number: String) {
            let value = bytes(number)
            let transaction = Transaction(
                conditions: [], expected: [ExpectedRow(key: key, content: row?.content, expiresAt: nil)],
                commands: [.mutation(.write(SetString(key: key, value: value)))], reply: value)
            completion(ProcedureResult(transaction: transaction, writtenRows: [(key, FoundRow(content: .string(value), expiresAt: nil))]))
        }
        running.append((key, row, finish))
    }

    /// While this is not nil, commits wait in it.
    var heldCommits: [LedgerWrite]?

    func releaseCommits() {
        for write in heldCommits.take() ?? [] { commit(write) }
        run(for: .milliseconds(50))
    }

    func commit(_ write: LedgerWrite) {
        guard heldCommits?.append(write) == nil else { return }
        pending.append { [unowned self] in server.handleStorageEvent(.ledgerCommitted(SyncReceipt(committed: write))) }
    }

    func read(_ request: LedgerReadRequest) {}

    func setKeyChangeReporting(_ isWanted: Bool) { reportsChanges = isWanted }

    func compact(upTo: Slot, durableUpTo: Slot) { compactions.append((upTo, durableUpTo)) }

    func apply(_ entries: [SlottedEntry]) {
        applied.append(entries.count)
        for row in entries { if case .command(let bytes) = row.entry.content { commands.append(bytes) } }
        pending.append { [unowned self] in
            var applied: [AppliedCommand] = []
            var parts: [TransactionID: OpenTransaction?] = [:]
            func record(_ event: ApplyEvent, _: inout MemoryRows) { if case .part(let id, let open) = event { parts[id] = .some(open) } }
            for row in entries {
                appliedUpTo = row.slot
                guard case .command(let bytes) = row.entry.content, let command = try? SessionCommand(bytes: bytes),
                    let outcome = try? machine.apply(
                        command, slot: row.slot.rawValue, stamp: row.entry.stamp.rawValue, to: &rows, report: record)
                else { continue }
                var changes: KeyChanges?
                if reportsChanges, case .write(let write) = command.mutation, write.code.isCollection {
                    changes = KeyChanges(
                        write.operation.keyUses.map { KeyChange(key: $0.key, events: write.operation.events(for: $0.key)) })
                }
                applied.append(AppliedCommand(session: command.session, sequence: command.sequence, outcome: outcome, changes: changes))
            }
            whileApplying.take()?()
            if !parts.isEmpty { server.handleStorageEvent(.transactionRecordsChanged(TransactionRecordChanges(parts))) }
            server.handleStorageEvent(.entriesApplied(upTo: appliedUpTo, applied))
        }
    }

    /// All queries that were passed to the table.
    private(set) var queries: [Query] = []
    /// If true, the test answers the reads.
    var holdsReads = false
    var answersInline = true
    private(set) var keptReadCounts: [Int] = []

    func dropOldestReads(keeping count: Int) { keptReadCounts.append(count) }

    func read(_ queries: [Query], at time: ReadTime) {
        self.queries += queries
        guard !holdsReads else { return }
        pending.append { [unowned self] in
            let outcomes: [Outcome] = queries.map { query in
                guard machine.deferred.lock(query) else {
                    return (try? machine.answer(query, from: rows, at: time.groupClockMilliseconds)) ?? .done
                }
                return .failed(machine.deferred.hasStalledLock(query) ? .undecided : .locked)
            }
            server.handleStorageEvent(.readsAnswered(outcomes))
        }
    }

    /// The long reads so far. The test answers them.
    private(set) var longReads: [Query] = []

    func readOnSeparateThread(_ query: Query, at time: ReadTime) { longReads.append(query) }

    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        !answersInline ? nil : try? machine.answer(query, from: rows, at: point.readTime.groupClockMilliseconds)
    }

    func readInline(at point: InlineReadRequirements, _ read: (any ReadableRows, StateMachine) -> Outcome?) -> Outcome? {
        read(rows, machine)
    }

    var areViewsReadable = true

    func openRowsView() {
        pending.append { [unowned self] in server.handleStorageEvent(.rowsViewOpened(MemoryView(areViewsReadable ? rows : nil), machine)) }
    }

    func run(_ job: any TableJob) {
        pending.append { [unowned self] in
            try? job.run(on: rows, machine)
            server.handleStorageEvent(.tableJobDone)
        }
    }

    /// While this is not nil, it collects the searches for expired keys, and the test answers them.
    var heldSearches: [(time: UInt64, fromStart: Bool)]?

    func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToOffsetTTLWrites onlyDebt: Bool) {
        guard heldSearches?.append((time: time, fromStart: fromStart)) == nil else { return }
        pending.append { [unowned self] in
            server.handleStorageEvent(
                .keyExpiryReported(KeyExpiryReport(newestAppliedEntryTime: rows.time, nextKeyExpiryTime: nil, expiredKeys: [])))
        }
    }
    func checkForDamage(_ missing: MissingRows) {}
    func requestTableHash(at slot: Slot) {
        pending.append { [unowned self] in server.handleStorageEvent(.requestedTableHashReady(rowsHash)) }
    }

    func findOrMakeSnapshot(atLeast: Slot, mustBeNew isFresh: Bool) { snapshotCalls.append("offer \(atLeast)\(isFresh ? " fresh" : "")") }
    func read(_ request: SnapshotChunkRequest) {
        snapshotCalls.append("read \(request.snapshotSlot) at \(request.offset) for \(request.requestID)")
    }
    func noPeerHasSnapshot() {}
    func store(_ chunk: SnapshotChunk) { snapshotCalls.append("store \(chunk.slot) at \(chunk.offset)") }
    func install(slot: Slot, replayThrough: Slot) { snapshotCalls.append("install \(slot) through \(replayThrough)") }
    func recordVerificationResult(_ slot: Slot, _ judgement: SnapshotVerificationResult) { snapshotCalls.append("\(slot) \(judgement)") }

    func send(_ envelope: Envelope, shard: ShardID) {}
    func flush() {}

    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID) { sent.append((message, node)) }

    func scheduleEndOfIteration() { isIterationRequested = true }
    func wake(at instant: Instant) { wakesAt = instant }
}
