import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Synchronization
import Testing

/// Three batches overwrite the same rows. The checkpoint after them leaves a write-ahead log of 3 MB to be truncated.
@Suite struct TruncationTests {
    private static let keys = (0..<10).map { "key\($0)" }
    private static let rounds = ["a", "b", "c"].map { String(repeating: $0, count: 90_000) }

    private func open(_ machine: Machine, _ reports: Recorder) throws -> OpenReplica {
        var limits = StorageLimits()
        limits.entriesPerBatchMax = Self.keys.count
        limits.tableFramesPerCheckpoint = 600
        machine.vfs.pacing = FileLayer.WritePacing()
        let executor = InlineExecutor()
        return try ReplicaDirectory(nodeDirectory: "/node", owner: Replicas.owner()).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
            handlers: reports.handlers,
            environment: StorageEnvironment(vfs: machine.vfs.name, fileSystem: machine.environment.fileSystem, limits: limits),
            random: { 0xABC })
    }

    /// Returns the calls that changed the disk after the ledger's commit. The power fails at call number `failing`.
    private func write(on machine: Machine, failing: Int) throws -> [Operation] {
        let pairs = Self.rounds.flatMap { value in Self.keys.map { ($0, value) } }.dropFirst()
        let entries = [opening] + zip(2..., pairs).map { set($0, $1.0, $1.1) }
        let replica = try open(machine, Recorder())
        replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(30)))
        let calls = Mutex<[Operation]>([])
        machine.disk.watch { call in
            guard call.action.changesDisk else { return nil }
            return calls.withLock { calls in
                calls.append(call)
                return calls.count == failing ? .powerLoss : nil
            }
        }
        for entry in entries { replica.table.apply([entry]) }
        machine.disk.watch(nil)
        return calls.withLock { $0 }
    }

    @Test func powerLossDuringChunkedWALTruncationLeavesTableIntact() throws {
        let calls = try write(on: try Machine(seed: 0), failing: 0)
        let cuts = calls.indices.filter { calls[$0].action == .truncate && calls[$0].path.hasSuffix("-wal") }
        #expect(cuts.count == 3)
        for failing in try #require(cuts.first) - 2...calls.count {
            let machine = try Machine(seed: UInt64(failing))
            _ = try write(on: machine, failing: failing)
            try machine.crash(seed: UInt64(failing))
            let reports = Recorder()
            let replica = try open(machine, reports)
            replica.table.read(Self.keys.map { .get(key: bytes($0)) })
            let newestCount = reports.seen.answers.count { $0 == .value(bytes(Self.rounds[2])) }
            #expect(newestCount == Self.keys.count, "call \(failing)")
            #expect(reports.seen.notices == [], "call \(failing)")
            replica.close()
        }
    }

    /// The first commit after a checkpoint truncates the log to its limit, and SQLite ignores errors of that truncation.
    @Test func checkpointFailsAfterFailedSyncInChunkedWALTruncation() throws {
        let machine = try Machine(seed: 0)
        machine.vfs.pacing = FileLayer.WritePacing()
        let connection = try Connection(path: "/node/table-rows.sqlite", access: .readWrite, busyTimeout: 0, vfs: machine.vfs.name)
        _ = try connection.text("PRAGMA journal_mode = WAL")
        try connection.execute("PRAGMA synchronous = NORMAL; PRAGMA journal_size_limit = 65536; CREATE TABLE rows (bytes BLOB)")
        try connection.execute("INSERT INTO rows VALUES (zeroblob(3000000))")
        #expect(try connection.checkpoint(.passive).isComplete)
        let (truncation, sync) = (Nth(1), Nth(1))
        machine.disk.watch { call in
            if call.action == .truncate { _ = truncation.isReached() }
            return call.action == .sync && truncation.wasReached && sync.isReached() ? .failedSync : nil
        }
        try connection.execute("INSERT INTO rows VALUES (x'01')")
        #expect(sync.wasReached)
        #expect(throws: StorageError.self) { _ = try connection.checkpoint(.passive) }
    }
}
