import DecreeCommandFixtures
import DecreeCommands
import DecreeHashing
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// Tests that every page of a table is checked before use, and that only real damage is reported as damage.
@Suite struct PageSumTests {
    let replicas: Replicas
    let recorder = Recorder()
    private static let keys = (100..<400).map { "key\($0)" }

    init() {
        var limits = StorageLimits()
        limits.rowCacheBytesMax = 0
        replicas = Replicas(limits: limits)
    }

    private var table: String { replicas.tablePath() }

    private func apply(_ mutations: [Mutation], to replica: OpenReplica) {
        let last = max(replica.backgroundReplayLastSlot, recorder.seen.appliedUpTo.last ?? .none).rawValue
        let entries = (last == 0 ? [opening] : []) + zip((max(last, 1) + 1)..., mutations).map { entry($0, $1, answeredBelow: $0) }
        replica.ledger.commit(LedgerWrite(number: last + 1, entries: entries, chosenUpTo: entries[entries.count - 1].slot))
        replica.table.apply(entries)
    }

    private func sets(_ value: String) -> [Mutation] { Self.keys.map { .write(SetString(key: bytes($0), value: bytes(value))) } }

    private func write(_ mutations: [Mutation]) throws {
        let replica = try replicas.open(recorder)
        apply(mutations, to: replica)
        replica.close()
    }

    /// Leaves the batch in the `-wal`, and in no cache.
    private func crashAfter(_ mutations: [Mutation]) throws -> Replicas {
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        let reader = try Connection(path: table, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT 1 FROM state")
        apply(mutations, to: replica)
        for _ in 0..<4 { replicas.executor.runDelayed() }
        let crashed = try replicas.crashed()
        try reader.execute("COMMIT")
        #expect(try fileContents(crashed.tablePath() + "-wal").count > 4096)
        return crashed
    }

    /// Reads all keys, and opens the replica again whenever it asks for that, as a node does. Returns what it has reported.
    @discardableResult
    private func expectAll(_ value: String, in replicas: Replicas, _ location: SourceLocation = #_sourceLocation) throws -> [String] {
        var lines: [String] = []
        for _ in 0..<2 {
            let own = Recorder()
            let replica = try replicas.open(own)
            for key in Self.keys { replica.table.read([.get(key: bytes(key))]) }
            for _ in 0..<12 { replicas.executor.runDelayed() }
            replica.close()
            #expect(Set(own.seen.answers).isSubset(of: [.value(bytes(value))]), sourceLocation: location)
            #expect(own.seen.failures.count == own.seen.damages.count, sourceLocation: location)
            lines += own.seen.notices + own.seen.damages
            if own.seen.damages.isEmpty, own.seen.answers.count == Self.keys.count { return lines }
        }
        Issue.record("it does not heal: \(lines)", sourceLocation: location)
        return lines
    }

    private func isMadeAgain(_ lines: [String]) -> Bool { lines.last?.contains("it is made again") == true }
    private func isKept(_ lines: [String]) -> Bool { lines.last?.contains("the table is sound") == true }

    private func pages(of name: String) throws -> [Range<Int>] {
        let numbers = try shell(table, "SELECT pageno FROM dbstat WHERE name = '\(name)' AND pagetype = 'leaf'").split(separator: "\n")
        return numbers.compactMap { Int($0) }.map { ($0 - 1) * 4096..<$0 * 4096 }
    }

    @Test func pageChecksumMatchesTheRecordedValues() {
        let page = (0..<4096).map { UInt8(truncatingIfNeeded: $0 * 7) }
        #expect([1, 2].map { number in page.withUnsafeBytes { PageChecksum.of($0, page: number) } } == [4_024_749_619, 914_607_970])
    }

    // MARK: Damage

    @Test func bitFlipInTheKeyIndexIsDetectedAndRepaired() throws {
        try write(sets("new"))
        try flipInIndex("key250", of: table)
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test(arguments: ["key_values", "sessions", "state"]) func lostPageWriteIsDetectedAndRepaired(name: String) throws {
        try write(sets("old"))
        let old = try fileContents(table)
        try write(sets("new"))
        let page = try #require(try pages(of: name).first)
        try editFile(table) { $0[page] = old[page] }
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test func swappedElementPagesAreDetectedWithoutReadingThem() throws {
        try write(sets("new") + (0..<600).map { .request("HSET hash field\($0) value") })
        let leaves = try pages(of: "element_rows")
        try editFile(table) { ($0[leaves[1]], $0[leaves[2]]) = ($0[leaves[2]], $0[leaves[1]]) }
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test(arguments: ["element_rows SET place = CAST(place AS TEXT)", "key_values SET value = CAST(value AS TEXT)"])
    func blobChangedToTextTriggersTableRebuild(change: String) throws {
        try write(sets("new") + [.request("HSET hash field value")])
        _ = try shell(table, "UPDATE \(change)")
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    /// These are the versions of the format, the list of free pages, the version of the schema, and the application's number.
    @Test(arguments: [18, 19, 35, 36, 39, 62, 63, 70]) func bitFlipInTheHeaderIsDetectedAndRepaired(offset: Int) throws {
        try write(sets("new"))
        try editFile(table) { $0[offset] ^= 8 }
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test func emptyMigrationChecksumIsTreatedAsDamage() throws {
        try write(sets("new"))
        try Connection(path: table, access: .readWrite, busyTimeout: 0).execute("UPDATE migrations SET checksum = '' WHERE number > 15")
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test func bitFlipInAViewIsRepairedInPlace() throws {
        try write(sets("new"))
        try editFile(table) { bytes in for range in bytes.ranges(of: Data("kind = 0".utf8)) { bytes[range.upperBound - 1] ^= 1 } }
        #expect(try expectAll("new", in: replicas).first?.contains("dropped or changed, and made anew") == true)
        #expect(try shell(table, "SELECT count(*) > 0 FROM strings") == "1")
    }

    @Test(arguments: [[""], ["", "-sums"]]) func olderTableFileUnderANewerWALIsDetected(suffixes: [String]) throws {
        try write(sets("old"))
        let old = try suffixes.map { try fileContents(table + $0) }
        try write(sets("new"))
        let crashed = try crashAfter([.request("SET other 1")])
        for (suffix, bytes) in zip(suffixes, old) { try editFile(crashed.tablePath() + suffix) { $0 = bytes } }
        #expect(isMadeAgain(try expectAll("new", in: crashed)))
    }

    @Test func walFrameCorruptedAtRuntimeIsNeverServed() throws {
        let crashed = try crashAfter(sets("new"))
        let own = Recorder()
        let replica = try crashed.open(own)
        try editFile(crashed.tablePath() + "-wal") { bytes in
            for range in bytes.ranges(of: Data("key250".utf8)) { bytes[range.upperBound - 1] ^= 1 }
        }
        replica.table.read([.get(key: bytes("key250"))])
        #expect(own.seen.answers.isEmpty)
        #expect(own.seen.damages.count { $0.contains("of its -wal does not match its sum") } == 1)
        replica.close()
        try expectAll("new", in: crashed)
    }

    @Test func damagedWALIndexNeverServesAnOldValue() throws {
        try write(sets("old"))
        let crashed = try crashAfter(sets("new"))
        let own = Recorder()
        let replica = try crashed.open(own)
        // This connection keeps the damaged index alive after the replica closes.
        let holder = try Connection(path: crashed.tablePath(), access: .readOnly, busyTimeout: 0)
        try holder.execute("SELECT 1 FROM state")
        replica.table.read([.get(key: bytes("key100"))])
        try editFile(crashed.tablePath() + "-shm") { $0.resetBytes(in: 16_384..<32_768) }
        replica.table.read([.get(key: bytes("key399"))])
        replica.close()
        #expect(own.seen.answers == [.value(bytes("new"))])
        #expect(own.seen.damages.count == 1)
        #expect(isKept(try expectAll("new", in: crashed)))
        try holder.execute("SELECT 1 FROM state")
    }

    @Test func corruptFrameAbortsACheckpointBeforeItsFirstWrite() throws {
        try write(sets("old"))
        let crashed = try crashAfter(sets("new"))
        let file = try fileContents(crashed.tablePath())
        let own = Recorder()
        let replica = try crashed.open(own)
        try editFile(crashed.tablePath() + "-wal") { $0[try #require($0.range(of: Data("key350new".utf8))).lowerBound] ^= 1 }
        crashed.executor.runDelayed()
        replica.close()
        #expect(own.seen.damages.count == 1)
        #expect(try fileContents(crashed.tablePath()) == file)
        #expect(isKept(try expectAll("new", in: crashed)))
    }

    @Test func pagesThatAShellHasCheckpointedAreStillChecked() throws {
        let crashed = try crashAfter(sets("new"))
        _ = try shell(crashed.tablePath(), "PRAGMA wal_checkpoint(TRUNCATE)")
        try flipInIndex("key250", of: crashed.tablePath())
        #expect(isMadeAgain(try expectAll("new", in: crashed)))
    }

    @Test func damagedPageIsNotCopiedIntoASnapshot() throws {
        try write(sets("new"))
        try flipInIndex("key250", of: table)
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        #expect(recorder.seen.offers.isEmpty)
        #expect(recorder.seen.damages.count == 1)
    }

    @Test(arguments: [false, true]) func suspectSnapshotTriggersIntegrityCheckOfItsSourceTable(isDamaged: Bool) throws {
        try write(sets("new"))
        if isDamaged { try flipInIndex("key250", of: table) }
        try blessPages(of: table)
        let replica = try replicas.open(recorder)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(1), mustBeNew: true)
        replica.snapshots.recordVerificationResult(try #require(recorder.seen.offers.last??.slot), .damageSuspected)
        replica.close()
        #expect(recorder.seen.damages.count == (isDamaged ? 1 : 0))
        #expect(isMadeAgain(try expectAll("new", in: replicas)) == isDamaged)
    }

    @Test func verifyReportsDamageToTheRunningReplica() throws {
        try write(sets("new"))
        try flipInIndex("key250", of: table)
        try blessPages(of: table)
        let replica = try replicas.open(recorder)
        #expect(TableVerification.findings(inRunningReplica: replicas.path).map(\.severity) == [.repairable])
        for _ in 0..<2 { replicas.executor.runDelayed() }
        #expect(recorder.seen.damages.count == 1)
        replica.close()
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    // MARK: No damage

    @Test(arguments: ["SELECT count(*) FROM keys", "PRAGMA wal_checkpoint(TRUNCATE)", "PRAGMA journal_mode = DELETE"])
    func sqliteShellCheckpointAfterCrashLosesNothing(sql: String) throws {
        try write(sets("old"))
        let crashed = try crashAfter(sets("new"))
        _ = try shell(crashed.tablePath(), sql)
        #expect(try expectAll("new", in: crashed) == [])
    }

    @Test(arguments: ["PASSIVE", "TRUNCATE"]) func sqliteShellCheckpointChangesNoFileOfRunningReplica(mode: String) throws {
        try write(sets("old"))
        let replica = try replicas.open(recorder)
        // This reader keeps the replica's own checkpoints from copying the batch.
        let reader = try Connection(path: table, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT 1 FROM state")
        for mutations in [sets("next"), [.request("SET a 1")], [.request("SET b 1")]] {
            apply(mutations, to: replica)
            for _ in 0..<4 { replicas.executor.runDelayed() }
        }
        try reader.execute("COMMIT")
        for path in [table, replicas.ledgerPath] {
            let before = try fileContents(path)
            _ = try shell(path, "PRAGMA wal_checkpoint(\(mode))")
            #expect(try fileContents(path) == before)
        }
        replica.table.read([.get(key: bytes("key250"))])
        #expect(recorder.lastAnswer == .value(bytes("next")))
        apply(sets("new"), to: replica)
        replica.close()
        #expect(try expectAll("new", in: replicas) == [])
    }

    @Test(arguments: [true, false]) func walIndexCheckFailsUntilReplicaRebuildsDamagedIndex(isOfLedger: Bool) throws {
        try write(sets("old"))
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        // This reader keeps the batch in the -wal.
        let reader = try Connection(path: table, access: .readOnly, busyTimeout: 0)
        try reader.execute("BEGIN; SELECT 1 FROM state")
        apply(sets("new"), to: replica)
        for _ in 0..<20 { replicas.executor.runDelayed() }
        let path = isOfLedger ? replicas.ledgerPath : table
        try WALIndexVerification.check(ofDatabase: path, isNodeRunning: true)
        // The index keeps only the slot of page 1, which the replica reads by itself.
        try editFile(path + "-shm") { $0.resetBytes(in: 16_384 + 2 * 400..<32_768) }
        #expect(throws: StorageError.self) { try WALIndexVerification.check(ofDatabase: path, isNodeRunning: true) }
        for _ in 0..<2 { replicas.executor.runDelayed() }
        try WALIndexVerification.check(ofDatabase: path, isNodeRunning: true)
        #expect(recorder.seen.damages.isEmpty)
        #expect(recorder.seen.failures.isEmpty)
        try reader.execute("COMMIT")
    }

    /// A shell can checkpoint while a table is being opened.
    @Test func pageCheckpointedByAShellIsNotAChecksumMismatch() throws {
        try write(sets("new"))
        let file = try fileContents(table)
        let checksums = PageChecksums(PageChecksumMap(unknownBytes: UInt64(file.count)))
        _ = checksums.check(Array(file), at: 0)
        let connection = try Connection(path: table, access: .readWrite, busyTimeout: 0, vfs: LayeredVFS.plain, checksums: checksums)
        try connection.execute("CREATE TABLE mine AS SELECT 7")
        #expect(try shell(table, "PRAGMA wal_checkpoint(TRUNCATE)").hasPrefix("0|"))
        connection.releasePageCache()
        #expect(try connection.integer("SELECT * FROM mine") == 7)
    }

    /// A read past the end of the file is empty on every kernel.
    @Test(.enabled(if: NonblockingReads.isAvailable)) func emptyNonblockingReadIsNotAChecksumMismatch() throws {
        try write(sets("new"))
        let file = try fileContents(table)
        let checksums = PageChecksums(PageChecksumMap(unknownBytes: UInt64(file.count)))
        _ = checksums.check(Array(file), at: 0)
        let connection = try Connection(path: table, access: .readOnly, busyTimeout: 0, vfs: LayeredVFS.plain, checksums: checksums)
        try connection.execute("BEGIN; SELECT 1 FROM state")
        truncate(table, 4096)
        let reads = NonblockingReads()
        reads.begin(pageCount: 100)
        let error = #expect(throws: StorageError.self) { try connection.execute("SELECT count(*) FROM key_values") }
        #expect(reads.end() == .needsBlockingRead)
        #expect(error?.kind == .busy)
        #expect(checksums.mismatch == nil)
    }

    @Test func tornCommitTriggersNoFullIntegrityCheck() throws {
        try write(sets("old"))
        let crashed = try crashAfter(sets("new"))
        try editFile(crashed.tablePath() + "-wal") { $0[5000] ^= 1 }
        #expect(try expectAll("new", in: crashed) == [])
    }

    @Test(arguments: ["VACUUM", "CREATE INDEX mine ON key_values (value)", "CREATE VIEW mine AS SELECT 1"])
    func externalVacuumIndexOrViewCausesNoTableRebuild(sql: String) throws {
        try write(sets("new"))
        _ = try shell(table, sql)
        #expect(isKept(try expectAll("new", in: replicas)))
        #expect(try expectAll("new", in: replicas) == [])
    }

    @Test(arguments: ["missing", "bit", "older"]) func damagedChecksumFileOnlyTriggersAnIntegrityCheck(kind: String) throws {
        try write(sets("old"))
        let old = try fileContents(table + "-sums")
        try write(sets("new"))
        try editFile(table + "-sums") { if kind == "bit" { $0[40] ^= 1 } else { $0 = old } }
        if kind == "missing" { unlink(table + "-sums") }
        #expect(isKept(try expectAll("new", in: replicas)))
    }

    @Test func changedPageSizeIsRefusedAndSuggestedFixWorks() throws {
        try write(sets("new"))
        _ = try shell(table, "PRAGMA journal_mode = DELETE; PRAGMA page_size = 8192; VACUUM")
        let error = try #require(throws: StorageError.self) { _ = try replicas.open() }
        _ = try shell(table, String(try #require(error.description.firstMatch(of: /'(.*)'/)).1))
        #expect(isKept(try expectAll("new", in: replicas)))
    }

    @Test func checksumFileStaysSmall() throws {
        let value = String(repeating: "v", count: 2 << 20)
        for round in 0..<24 { try write([.write(SetString(key: bytes("long"), value: bytes("\(round)" + value.dropFirst(round))))]) }
        #expect(try fileContents(table + "-sums").count < 80 << 10)
        #expect(recorder.seen.notices == [])
    }

    // MARK: Upgrades

    private func writeAsFormerRelease() throws {
        try write(sets("new"))
        try dropGuards(of: table)
        _ = try shell(table, tableOfRelease5)
        unlink(table + "-sums")
    }

    @Test func migratedTableGetsPageChecksumsWithoutNotices() throws {
        try writeAsFormerRelease()
        #expect(try expectAll("new", in: replicas) == [])
        try flipInIndex("key250", of: table)
        #expect(isMadeAgain(try expectAll("new", in: replicas)))
    }

    @Test(arguments: ["0.5.0", "0.6.0", "lost sums"]) func damageThatPredatesChecksumsIsFoundAtStartup(origin: String) throws {
        if origin == "0.5.0" { try writeAsFormerRelease() } else { try write(sets("new")) }
        try flipInIndex("key250", of: table)
        if origin == "0.6.0" { try blessPages(of: table, baseKind: 2) } else { unlink(table + "-sums") }
        try replicas.open(recorder).close()
        #expect(isMadeAgain(recorder.seen.notices))
        #expect(try expectAll("new", in: replicas) == [])
    }

    @Test(arguments: [IntegrityCheckProgress.Step.structure, .keys, .elements, .sums]) func interruptedIntegrityCheckIsRerunAtNextStart(
        step: IntegrityCheckProgress.Step
    ) throws {
        try writeAsFormerRelease()
        var stopping = replicas
        stopping.checkSupervisor = { $0.step != step }
        #expect(#expect(throws: StorageError.self) { _ = try stopping.open(recorder) }?.kind == .interrupted)
        #expect(!FileManager.default.fileExists(atPath: table + "-sums"))
        #expect(try expectAll("new", in: replicas) == [])
    }

    /// SQLite reports a read that fails during its integrity check as damage.
    @Test func interruptedSQLiteIntegrityCheckIsNotReportedAsDamage() throws {
        try write(sets(String(repeating: "v", count: 3000)))
        unlink(table + "-sums")
        var stopping = replicas
        stopping.checkSupervisor = { $0.step != .structure || $0.bytesReadSoFar == 0 }
        #expect(#expect(throws: StorageError.self) { _ = try stopping.open(recorder) }?.kind == .interrupted)
        #expect(recorder.seen.notices == [])
    }
}
