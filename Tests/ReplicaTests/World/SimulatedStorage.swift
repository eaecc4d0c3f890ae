import DecreeCheckers
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeVirtualWorld

/// Simulates a thread that runs one job at a time. Each job takes some virtual time.
private final class Worker {
    unowned let life: Life
    private let delay: () -> TimeSpan
    private var queue: [() -> Void] = []
    private var head = 0
    private var isBusy = false

    init(life: Life, delay: @escaping () -> TimeSpan) {
        self.life = life
        self.delay = delay
    }

    func add(_ work: @escaping () -> Void) {
        queue.append(work)
        startNext()
    }

    private func startNext() {
        guard !isBusy, head < queue.count else { return }
        isBusy = true
        // The disk continues while its process is paused, but does nothing for a process that has ended.
        life.world.after(delay()) { [weak self] in
            guard let self, !life.isOver else { return }
            let work = queue[head]
            head += 1
            if head == queue.count {
                queue = []
                head = 0
            }
            isBusy = false
            work()
            startNext()
        }
    }
}

final class SimulatedLedger: LedgerPort {
    private unowned let life: Life
    private let worker: Worker

    init(life: Life) {
        self.life = life
        worker = Worker(life: life) { [unowned life] in life.world.random.span(life.machine.ledgerDelay) }
    }

    func commit(_ write: LedgerWrite) {
        if life.machine.disk.inFlight != nil { life.world.fail("\(life.machine.node) has two writes under way") }
        life.machine.disk.inFlight = write
        worker.add { [unowned life] in
            life.machine.disk.sync()
            life.perform { life.server.handleStorageEvent(.ledgerCommitted(SyncReceipt(committed: write))) }
        }
    }

    func read(_ request: LedgerReadRequest) {
        worker.add { [unowned life] in
            var rows: [SlottedEntry] = []
            var bytes = 0
            var slot = request.from
            while slot <= request.through, let entry = life.machine.disk.rows[slot.rawValue] {
                bytes += entry.byteCount
                if !rows.isEmpty, bytes > request.byteLimit { break }
                rows.append(SlottedEntry(slot: slot, entry: entry))
                slot = slot.next
            }
            life.perform {
                life.server.handleStorageEvent(.ledgerEntriesRead(request, LedgerReadResult(entries: rows, compactedUpTo: .none)))
            }
        }
    }
}

/// These simulations keep the whole log, so they need no snapshots.
final class NoSnapshots: SnapshotPort {
    func findOrMakeSnapshot(atLeast: Slot, mustBeNew isFresh: Bool) {}
    func read(_ request: SnapshotChunkRequest) {}
    func noPeerHasSnapshot() {}
    func store(_ chunk: SnapshotChunk) {}
    func install(slot: Slot, replayThrough: Slot) {}
    func recordVerificationResult(_ slot: Slot, _ judgement: SnapshotVerificationResult) {}
}

/// These simulations have no slow scripts.
final class QuickScripts: ProcedurePort {
    var tableThreadEngine: (any BudgetedProcedurePort)? { Scripts() }
    func scriptText(of source: Procedure.Source) -> Bytes? { source.text }
    func run(_ procedure: Procedure, on view: ScriptTableView, killCalls: Int, completion: @escaping (ProcedureResult?) -> Void) {}
}

extension SimulatedLedger {
    func compact(upTo: Slot, durableUpTo: Slot) {}
}

final class SimulatedTable: TablePort {
    /// The shards of this world serve any key.
    let knowsServedKeyRange = false
    private unowned let life: Life
    private let worker: Worker

    init(life: Life) {
        self.life = life
        worker = Worker(life: life) { [unowned life] in life.world.random.span(life.machine.tableDelay) }
    }

    func apply(_ entries: [SlottedEntry]) {
        worker.add { [unowned life] in
            let machine = life.machine
            var applied: [AppliedCommand] = []
            for row in entries {
                if let problem = life.world.truth.note(row, appliedBy: machine.node) { life.world.fail(problem) }
                if let command = machine.disk.table.apply(row) { applied.append(command) }
            }
            if life.world.random.isTrue(perMille: 30) { machine.disk.checkpointTable() }
            let slot = machine.disk.table.appliedUpTo
            life.perform { life.server.handleStorageEvent(.entriesApplied(upTo: slot, applied)) }
        }
    }

    func findExpiredKeys(at time: UInt64, includingReported fromStart: Bool, onlyToOffsetTTLWrites onlyDebt: Bool) {
        worker.add { [unowned life] in
            let time = life.machine.disk.table.reference.rows.time
            life.perform {
                life.server.handleStorageEvent(
                    .keyExpiryReported(KeyExpiryReport(newestAppliedEntryTime: time, nextKeyExpiryTime: nil, expiredKeys: [])))
            }
        }
    }

    func read(_ queries: [Query], at time: ReadTime) {
        worker.add { [unowned self] in
            let answers = queries.map { $0.keys.all.contains { $0 == life.machine.longKey } ? .failed(.takesLong) : answer($0, at: time) }
            life.perform { [life] in life.server.handleStorageEvent(.readsAnswered(answers)) }
        }
    }

    /// Long reads run one after the other, and ten of them take 100 ms.
    func readOnSeparateThread(_ query: Query, at time: ReadTime) {
        worker.add { [unowned self] in
            let outcome = answer(query, at: time)
            life.machine.world.after(.milliseconds(10)) { [life] in
                life.perform { life.server.handleStorageEvent(.longReadAnswered(outcome)) }
            }
        }
    }

    private func answer(_ query: Query, at time: ReadTime) -> Outcome {
        let (table, keys) = (life.machine.disk.table.reference, query.keys.all)
        if keys.contains(where: { $0 == life.machine.lockedKey }) { return .failed(.locked) }
        let hasExpired = keys.contains { hasExpiryPassed(table.rows.state(of: $0)?.expiresAt, at: time.groupClockMilliseconds) }
        return time.failsOnUnloggedExpiry && hasExpired ? .failed(.expiryPending) : (try? table.answer(query)) ?? .value(nil)
    }

    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
        guard life.machine.disk.table.appliedUpTo >= point.requiredAppliedSlot,
            !query.keys.all.contains(where: { $0 == life.machine.longKey })
        else { return nil }
        let outcome = answer(query, at: point.readTime)
        return [.failed(.locked), .failed(.expiryPending)].contains(outcome) ? nil : outcome
    }

    func run(_ job: any TableJob) {
        worker.add { [unowned life] in
            let table = life.machine.disk.table.reference
            try? job.run(on: table.rows, table.machine)
            life.perform { life.server.handleStorageEvent(.tableJobDone) }
        }
    }

    func openRowsView() { life.perform { [life] in life.server.handleStorageEvent(.rowsViewOpened(nil, StateMachine())) } }

    func checkForDamage(_ missing: MissingRows) {}
    func requestTableHash(at slot: Slot) {}
}
