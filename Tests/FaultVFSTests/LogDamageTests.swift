import DecreeFaultVFS
import DecreePaxos
import DecreeRandomness
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// Damages a write-ahead log while the process is down.
@Suite struct LogDamageTests {
    private static let ledgerLog = ReplicaRun.ledgerPath + "-wal"
    private static let table = "/node/shard1/table-000001.sqlite"

    /// The state after a killed process, with all writes still in the logs. The table's log has also been copied to its database file.
    private func killedRun(_ script: ReplicaScript) throws -> ReplicaRun {
        var run = try ReplicaRun(seed: 1, script: script)
        #expect(run.play(closing: false) == nil)
        try run.machine.kill()
        let table = try Connection(path: Self.table, access: .readWrite, busyTimeout: 0, vfs: run.machine.vfs.name)
        // A connection does not know of the log before its first read.
        try table.execute("SELECT applied_up_to FROM state")
        let checkpoint = try table.checkpoint(.passive)
        #expect(checkpoint.isComplete)
        #expect(checkpoint.frames > 0)
        try table.skipCheckpointAtClosing()
        return run
    }

    /// SQLite would truncate the log at the flipped bit, and report no error. Storage finds the damage, except in the last transaction:
    /// there a flipped bit looks like a torn write.
    @Test func bitFlipInLedgerWALSilentlyLosesAtMostLastWrite() throws {
        let script = ReplicaScript(writes: 12, payload: 3000, restartEvery: nil)
        let length = try #require(killedRun(script).machine.disk.contents(of: Self.ledgerLog)?.count)
        #expect(length > 100_000)
        var found = 0
        let offsets = Array(stride(from: 0, to: 56, by: 3)) + Array(stride(from: 56, to: length, by: length / 60))
        for offset in offsets {
            var run = try killedRun(script)
            #expect(run.machine.disk.flip(bit: offset % 8, ofByte: offset, in: Self.ledgerLog))
            do throws(StorageError) {
                let reports = Recorder()
                let state = try run.open(reports).ledgerState
                run.machine.disk.kill()
                // A repaired ledger may lack a chosen entry, as one with a bad bit in its file does.
                guard !reports.seen.notices.contains(where: { $0.contains("made again from its live rows") }) else {
                    let last = script.ledgers[run.acknowledged]
                    #expect(state.promise == last.promise && state.chosenUpTo == last.chosenUpTo, "byte \(offset)")
                    #expect(state.entries == last.entries.filter { $0.slot > last.chosenUpTo }, "byte \(offset)")
                    found += 1
                    continue
                }
                let violation = run.violation(lost: 1)
                #expect(violation == nil, "byte \(offset) of \(length)")
            } catch {
                // A table that is ahead of its ledger is refused too, but a table may lag.
                if error.description.contains("-wal is damaged at frame") { found += 1 }
                #expect(error.kind == .damaged && error.description.contains("must not vote"), "byte \(offset): \(error)")
            }
        }
        #expect(found > offsets.count / 2)
    }

    /// SQLite would treat the log as empty. A table that lags behind would not reveal the loss.
    @Test(arguments: [512, 4096]) func zeroedStartOfLedgerWALIsDetected(byteCount: Int) throws {
        let run = try killedRun(ReplicaScript(writes: 12, payload: 3000, restartEvery: nil))
        try run.machine.environment.fileSystem.write([UInt8](repeating: 0, count: byteCount), to: Self.ledgerLog, at: 0)
        let error = #expect(throws: StorageError.self) { _ = try run.open(Recorder()) }
        #expect(error?.description.contains("-wal is damaged at frame 0") == true)
    }

    /// Each frame repeats the header's salts, and is checked against the one before it.
    @Test func zeroedLedgerWALHeaderLosesNothing() throws {
        var run = try killedRun(ReplicaScript(writes: 12, payload: 3000, restartEvery: nil))
        try run.machine.environment.fileSystem.write([UInt8](repeating: 0, count: 32), to: Self.ledgerLog, at: 0)
        #expect(run.violation() == nil)
    }

    /// Everything that the table loses is still in the ledger. But the table's file already contains pages that only the later commits of
    /// its log change. With the earlier commits alone, the pages would not fit together.
    @Test func bitFlipInTableWALLosesNothing() throws {
        // After a compaction, a lost table could only come from a peer.
        let script = ReplicaScript(writes: 120, payload: 1000, restartEvery: 100, keyCount: 1009, compacts: false)
        let length = try #require(killedRun(script).machine.disk.contents(of: Self.table + "-wal")?.count)
        for offset in Array(stride(from: 0, to: 56, by: 3)) + Array(stride(from: 56, to: length, by: length / 40)) {
            var run = try killedRun(script)
            #expect(run.machine.disk.flip(bit: offset % 8, ofByte: offset, in: Self.table + "-wal"))
            let violation = run.violation()
            #expect(violation == nil, "byte \(offset) of \(length)")
        }
    }

    /// After a power loss during a checkpoint, the database file may contain any of the copied pages, beside a log that has all of them. If
    /// a bit of that log is flipped, SQLite drops commits that are partly in the file. The replica then has to rebuild the table, and must
    /// start in any case.
    @Test(arguments: 1...40 as ClosedRange<UInt64>) func bitFlipInTableWALAfterInterruptedCheckpointLosesNothing(seed: UInt64) throws {
        let script = ReplicaScript(writes: 120, payload: 1000, restartEvery: 100, keyCount: 1009, compacts: false)
        var random = SplitMix64(seed: seed)
        var run = try ReplicaRun(seed: seed, script: script)
        let disk = run.machine.disk
        let stop = Nth(Int.random(in: 3...8, using: &random))
        disk.watch { $0.action == .sync && $0.path == Self.table && stop.isReached() ? .powerLoss : nil }
        _ = run.play(closing: false)
        disk.watch(nil)
        try #require(stop.wasReached)
        try run.machine.crash(seed: seed)
        let length = try #require(disk.contents(of: Self.table + "-wal")?.count)
        let offset = Int.random(in: 0..<length, using: &random)
        #expect(disk.flip(bit: offset % 8, ofByte: offset, in: Self.table + "-wal"))
        let violation = run.violation()
        #expect(violation == nil, "byte \(offset) of \(length)")
    }
}
