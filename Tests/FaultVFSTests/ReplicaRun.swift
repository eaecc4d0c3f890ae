import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Synchronization

/// Plays a script on a machine over several restarts, and tracks which writes were acknowledged.
struct ReplicaRun {
    static let ledgerPath = "/node/shard1/ledger.sqlite"

    let machine: Machine
    let script: ReplicaScript
    /// The numbers of the last write that was acknowledged, and of the last that was submitted.
    private(set) var acknowledged = 0
    private(set) var issued = 0
    /// The slot through which the table is known to be durable, and the highest slot up to which a compaction was requested.
    private var durableUpTo = Slot.none
    private var givenUpTo = Slot.none
    /// The highest slot up to which the log was found to be compacted.
    private(set) var compactedUpTo = Slot.none
    private var nextStep = 0
    /// Whether the last process ended because an operation still waited for disk space.
    private(set) var isStalled = false
    private let executor = InlineExecutor()
    /// Runs the first work of the table's writer only after the replica has opened.
    private let writer = InlineExecutor()

    init(seed: UInt64, script: ReplicaScript, isLayered: Bool = true) throws {
        machine = try Machine(seed: seed, isLayered: isLayered)
        self.script = script
    }

    /// Limits that compact the log a few rows at a time.
    private var environment: StorageEnvironment {
        var limits = StorageLimits()
        limits.slotsPerCompactionStep = 2...3
        limits.slotsPerLogSegment = 4
        limits.entriesPerBatchMax = 4
        limits.diskReserveBytes = 100_000
        return StorageEnvironment(vfs: machine.environment.vfs, fileSystem: machine.environment.fileSystem, limits: limits)
    }

    func open(_ reports: Recorder) throws(StorageError) -> OpenReplica {
        do throws(DiskError) {
            if !machine.vfs.process.isAlive { try machine.boot() }
        } catch {
            throw StorageError(.other, "the file system can't be registered")
        }
        let owner = ReplicaOwner(
            cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: "shard1", shard: ShardID(rawValue: 7))
        return try writer.hold { () throws(StorageError) in
            try ReplicaDirectory(nodeDirectory: "/node", owner: owner).open(
                ledgerExecutor: executor, tableExecutor: executor, writerExecutor: writer, snapshotExecutor: executor,
                handlers: reports.handlers, environment: environment, random: { 0xABC })
        }
    }

    /// Continues the script to its end or to the first failure: an error when opening, or the first failure that the stores report. If
    /// `closing` is false, the process is killed at the end.
    mutating func play(closing: Bool = true) -> StorageError? {
        var reports = Recorder()
        isStalled = false
        do throws(StorageError) {
            var replica = try open(reports)
            var appliedUpTo = replica.backgroundReplayLastSlot
            while nextStep < script.steps.count {
                let step = script.steps[nextStep]
                nextStep += 1
                switch step {
                case .write(let write):
                    issued = Int(write.number)
                    replica.ledger.commit(write)
                    waitForRoom { reports.seen.receipts.last == write.number }
                    acknowledged = max(acknowledged, reports.seen.receipts.last.map(Int.init) ?? 0)
                case .apply(let entries):
                    // An earlier process may have applied some of the entries before it ended.
                    let rest = entries.filter { $0.slot > appliedUpTo }
                    replica.table.apply(rest)
                    waitForRoom { rest.isEmpty || reports.seen.appliedUpTo.last == rest.last?.slot }
                    appliedUpTo = max(appliedUpTo, entries.last?.slot ?? .none)
                case .commitTable: runDelayed()
                case .compact:
                    givenUpTo = max(givenUpTo, Slot(max(durableUpTo.rawValue, 2) - 2))
                    replica.ledger.compact(upTo: givenUpTo, durableUpTo: durableUpTo)
                case .restart:
                    replica.close()
                    if isTableDurable { durableUpTo = max(durableUpTo, appliedUpTo) }
                    reports = Recorder()
                    replica = try open(reports)
                    appliedUpTo = replica.backgroundReplayLastSlot
                }
                if let failure = reports.seen.failures.first {
                    try checkSilence(replica, reports, failure)
                    // Like the real process, end immediately, without closing the files.
                    machine.disk.kill()
                    return failure
                }
                if isStalled, reports.seen.stalls.isEmpty {
                    throw StorageError(.other, "step \(nextStep) is not answered, and nothing says why")
                }
                if isStalled {
                    machine.disk.kill()
                    return nil
                }
            }
            if !closing { machine.disk.kill() }
            replica.close()
            return nil
        } catch {
            return error
        }
    }

    /// Runs the retries of an operation that waits for space. The core would submit nothing more meanwhile.
    private mutating func waitForRoom(_ isDone: () -> Bool) {
        for _ in 0..<3 where !isDone() { runDelayed() }
        isStalled = !isDone()
    }

    private func runDelayed() {
        executor.runDelayed()
        writer.runDelayed()
    }

    /// Whether the closed table is completely in its database file, and synced.
    private var isTableDurable: Bool {
        let path = "/node/shard1/table-000001.sqlite"
        return machine.disk.isSynced(path) && machine.disk.byteCount(of: path + "-wal") == 0
    }

    /// Checks that a store does nothing and answers nothing after it has failed.
    private func checkSilence(_ replica: OpenReplica, _ reports: Recorder, _ failure: StorageError) throws(StorageError) {
        guard failure.description.contains("ledger.sqlite") else { return }
        let before = reports.seen.receipts
        replica.ledger.commit(LedgerWrite(number: 1_000_000, promise: Ballot(round: 1_000_000, node: NodeID(rawValue: 1))))
        if reports.seen.receipts != before || reports.seen.failures.count != 1 {
            throw StorageError(.other, "it answered after it had failed")
        }
    }

    /// Opens the replica again and checks it. Returns the first violated property, or nil if all hold. The newest `lost` acknowledged
    /// writes may be missing. Afterwards the process is killed, because closing would tidy up the files.
    mutating func violation(lost: Int = 0) -> String? {
        let reports = Recorder()
        do throws(StorageError) {
            let replica = try open(reports)
            defer {
                machine.disk.kill()
                replica.close()
            }
            if let violation = ledgerViolation(replica, reports, lost) { return violation }
            return try tableViolation(replica, reports)
        } catch {
            return "can't be opened: \(error)"
        }
    }

    private mutating func ledgerViolation(_ replica: OpenReplica, _ reports: Recorder, _ lost: Int) -> String? {
        let compacted = replica.ledgerState.compactedUpTo
        guard compacted >= compactedUpTo, compacted <= givenUpTo else {
            return "the log begins behind \(compacted): it has begun behind \(compactedUpTo), and \(givenUpTo) is all that may go"
        }
        compactedUpTo = compacted
        replica.ledger.read(LedgerReadRequest(requestID: 1, from: compacted.next, through: Slot(1_000_000), byteLimit: .max))
        guard let entries = reports.seen.entries.last else { return "the log can't be read: \(reports.seen.failures)" }
        let found = (max(0, acknowledged - lost)...issued).first {
            script.ledgers[$0].entries.drop { $0.slot <= compacted }.elementsEqual(entries)
                && script.ledgers[$0].promise == replica.ledgerState.promise
        }
        guard let found else {
            return
                "promise \(replica.ledgerState.promise) and \(entries.count) rows are those of no write from \(acknowledged) to \(issued)"
        }
        // The next process relies on what was found, and may tell others about it. So these writes must not be lost any more.
        acknowledged = found
        issued = found
        nextStep = script.steps.firstIndex { if case .write(let write) = $0 { write.number > found } else { false } } ?? script.steps.count
        let ledger = script.ledgers[found]
        guard replica.ledgerState.chosenUpTo >= ledger.chosenUpTo, replica.backgroundReplayLastSlot == replica.ledgerState.chosenUpTo,
            Int(replica.backgroundReplayLastSlot.rawValue) <= ledger.entries.count
        else {
            return "chosen \(replica.ledgerState.chosenUpTo) and applied \(replica.backgroundReplayLastSlot) do not fit write \(found)"
        }
        guard replica.ledgerState.entries == Array(ledger.entries[Int(replica.backgroundReplayLastSlot.rawValue)...]) else {
            return "the core would not start from write \(found)"
        }
        return nil
    }

    private func tableViolation(_ replica: OpenReplica, _ reports: Recorder) throws(StorageError) -> String? {
        let queries = [Query.count] + script.keys.map { Query.get(key: $0) }
        replica.table.read(queries)
        do {
            let reference = try script.ledgers[acknowledged].reference(through: replica.backgroundReplayLastSlot)
            let expected = try queries.map { try reference.answer($0) }
            return reports.seen.answers == expected ? nil : "the table is not the reference's at slot \(replica.backgroundReplayLastSlot)"
        } catch {
            return "\(error)"
        }
    }
}
