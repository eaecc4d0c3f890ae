import DecreeCommandFixtures
import DecreeCommands
import DecreeMigrations
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite struct RecoveryTests {
    let replicas = Replicas()

    /// A replica that has accepted all slots through `last`, knows them to be chosen, and has applied them through `applied`.
    private func fill(through last: UInt64, applied: UInt64) throws {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: last), chosenUpTo: Slot(last)))
        replica.table.apply(Array(log(through: last).prefix(Int(applied))))
        replica.close()
    }

    private func count(_ replica: OpenReplica, _ recorder: Recorder) -> Outcome? {
        replica.table.read([.count])
        return recorder.seen.answers.last
    }

    /// The replica applies the last entries while it already serves, and all earlier ones when it opens.
    @Test(arguments: [16_384, 1_000])
    func startupReplaysLedgerIntoTable(entriesMax: Int) throws {
        try fill(through: 9000, applied: 50)
        let recorder = Recorder()
        var replicas = replicas
        replicas.limits.logReplayChunkEntriesMax = entriesMax
        let replica = try replicas.open(recorder)
        #expect(replica.backgroundReplayLastSlot == Slot(9000))
        #expect(replica.appliedUpToAtOpen == Slot(UInt64(max(50, 9000 - entriesMax))))
        #expect(replica.ledgerState.entries == [])
        #expect(count(replica, recorder) == .integer(8999))
        #expect(recorder.seen.appliedUpTo == [Slot(9000)])
        #expect(recorder.seen.outcomes.isEmpty)
        replica.table.apply([set(9001, "key9001", "value")])
        #expect(recorder.seen.outcomes.map(\.sequence) == [9001])
    }

    /// A crash under load leaves a batch that was being written, and the beginning of the next.
    @Test(arguments: [(199, 100), (450, 400)]) func startupReplaysLastBatchOfLogInBackground(last: UInt64, rolled: UInt64) throws {
        try fill(through: last, applied: 0)
        let recorder = Recorder()
        var replicas = replicas
        replicas.limits.entriesPerBatchMax = 100
        replicas.limits.logReplayChunkEntriesMax = 7
        let replica = try replicas.open(recorder)
        #expect(replica.appliedUpToAtOpen == Slot(rolled))
        #expect(count(replica, recorder) == .integer(Int64(last) - 1))
        #expect(try shell(replicas.tablePath(), "SELECT applied_up_to FROM state") == "\(rolled)")
        replica.close()
    }

    @Test func replayLimitCountsEachCommandOfABatchedEntry() throws {
        let first = try replicas.open()
        let entries = [opening] + (2...20).map { entry($0, .shared(Array(repeating: "INCR a", count: 10))) }
        first.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(20)))
        first.close()
        var replicas = replicas
        replicas.limits.logReplayChunkEntriesMax = 30
        let replica = try replicas.open()
        #expect(replica.appliedUpToAtOpen == Slot(17))
        replica.close()
        #expect(try shell(replicas.tablePath(), "SELECT value FROM strings") == "190")
    }

    /// With a mapped file, a disk error would be a signal instead of an error code.
    @Test func tableFileIsNotMemoryMappedAfterRecovery() throws {
        try fill(through: 30, applied: 5)
        let replica = try replicas.open()
        let maps = try run("/bin/cat", ["/proc/\(getpid())/maps"])
        #expect(maps.contains(replicas.tablePath() + "-shm\n"))
        #expect(!maps.contains(replicas.tablePath() + "\n"))
        replica.close()
    }

    /// SQLite notices the damage when it looks up a row.
    @Test(arguments: [16_384, 1])
    func tableThatCannotBeRolledForwardIsRebuilt(entriesMax: Int) throws {
        try fill(through: 30, applied: 5)
        let page = try #require(
            UInt64(
                try shell(
                    replicas.tablePath(),
                    "SELECT rootpage FROM sqlite_schema WHERE type = 'index' AND name LIKE 'sqlite_autoindex_key_values%'")))
        let file = try FileHandle(forWritingTo: URL(fileURLWithPath: replicas.tablePath()))
        try file.seek(toOffset: (page - 1) * 4096)
        try file.write(contentsOf: [UInt8](repeating: 0, count: 4096))
        try file.close()
        var replicas = replicas
        replicas.limits.logReplayChunkEntriesMax = entriesMax
        let first = Recorder()
        let replica = try replicas.open(first)
        let isLeftToTheNextStart = entriesMax > 1
        #expect(first.seen.damages.count == (isLeftToTheNextStart ? 1 : 0))
        #expect(first.seen.notices.count == (isLeftToTheNextStart ? 0 : 1), "\(first.seen.notices)")
        replica.close()
        let recorder = Recorder()
        #expect(count(try replicas.open(recorder), recorder) == .integer(29))
        #expect(recorder.seen.failures.isEmpty)
    }

    @Test func recoveryAppliesOnlyChosenEntries() throws {
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 10), chosenUpTo: Slot(4)))
        first.close()
        let second = try replicas.open()
        #expect(second.backgroundReplayLastSlot == Slot(4))
        #expect(second.ledgerState.entries == Array(log(through: 10)[4...]))
    }

    @Test func recoveryTakesTheChosenIndexFromATableThatIsAhead() throws {
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: log(through: 10), chosenUpTo: Slot(4)))
        first.table.apply(Array(log(through: 7)))
        first.close()
        let second = try replicas.open()
        #expect(second.backgroundReplayLastSlot == Slot(7))
        #expect(second.ledgerState.chosenUpTo == Slot(7))
        #expect(second.ledgerState.entries == Array(log(through: 10)[7...]))
    }

    @Test func missingTableIsRebuiltUnderANewName() throws {
        try fill(through: 30, applied: 30)
        try FileManager.default.removeItem(atPath: replicas.tablePath())
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        #expect(replica.backgroundReplayLastSlot == Slot(30))
        #expect(count(replica, recorder) == .integer(29))
        #expect(FileManager.default.fileExists(atPath: replicas.tablePath(2)))
        #expect(!FileManager.default.fileExists(atPath: replicas.tablePath(1)))
    }

    /// Promises and log are intact. So the replica votes, and waits for a peer's snapshot.
    @Test func replicaWithoutTableAwaitsPeerSnapshotIfLogIsCompacted() throws {
        try fill(through: 30, applied: 30)
        let replica = try replicas.open()
        replica.ledger.compact(upTo: Slot(10), durableUpTo: Slot(30))
        replicas.executor.runDelayed()
        replica.close()
        try FileManager.default.removeItem(atPath: replicas.tablePath())
        let recorder = Recorder()
        let second = try replicas.open(recorder)
        #expect(second.backgroundReplayLastSlot == .none)
        #expect(second.ledgerState.chosenUpTo == Slot(30))
        #expect(second.ledgerState.compactedUpTo >= Slot(10))
        #expect(second.ledgerState.entries.isEmpty)
        #expect(recorder.seen.notices.contains { $0.contains("from a peer's snapshot") }, "\(recorder.seen.notices)")
    }

    @Test func aTableWithoutItsLedgerIsRefusedAndKept() throws {
        try fill(through: 30, applied: 30)
        try FileManager.default.removeItem(atPath: replicas.ledgerPath)
        for _ in 0..<2 {
            let error = #expect(throws: StorageError.self) { _ = try replicas.open(incarnation: 0xDEF) }
            #expect(error?.description.hasPrefix("\(replicas.ledgerPath): it is missing") == true)
        }
        #expect(try StoredTable(path: replicas.tablePath()).keyCount == 29)
    }

    @Test func ledgerThatEndsBeforeItsTablePreventsStartup() throws {
        try fill(through: 20, applied: 20)
        let older = try Data(contentsOf: URL(fileURLWithPath: replicas.ledgerPath))
        let replica = try replicas.open()
        let rest = Array(log(through: 30)[20...])
        replica.ledger.commit(LedgerWrite(number: 1, entries: rest, chosenUpTo: Slot(30)))
        replica.table.apply(rest)
        replica.close()
        try older.write(to: URL(fileURLWithPath: replicas.ledgerPath))
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .damaged)
        #expect(error?.description.contains("slot 20") == true)
    }

    /// A single flipped bit in SQLite's text of the schema makes the program's statements fail.
    @Test func ledgerWithACorruptSchemaIsRebuilt() throws {
        try fill(through: 30, applied: 5)
        _ = try shell(replicas.ledgerPath, "ALTER TABLE acceptor RENAME COLUMN chosen_up_to TO chosen_up_tn")
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        #expect(recorder.seen.notices.first?.contains("no such column: chosen_up_to") == true)
        #expect(replica.ledgerState.chosenUpTo == Slot(30))
        replica.close()
    }

    @Test(arguments: [
        "UPDATE identity SET boot = -1", "DELETE FROM identity", "UPDATE identity SET incarnation = 'x'", "UPDATE acceptor SET stage = 9",
        "DELETE FROM acceptor", "UPDATE configurations SET incarnation = 'x'", "DELETE FROM migrations",
    ])
    func invalidLedgerRowPreventsStartup(change: String) throws {
        try fill(through: 30, applied: 5)
        _ = try shell(
            replicas.ledgerPath,
            "INSERT INTO configurations VALUES (0, 1, 1, '0000000000000abc', 1); INSERT INTO genesis VALUES (1, '0000000000000abc', 1); \(change)"
        )
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .damaged, "\(change): \(error?.description ?? "opened")")
    }

    @Test(arguments: [
        ("UPDATE state SET key_count = -1", "state"), ("DELETE FROM state", "the row with id 1 of state is not there"),
        ("UPDATE state SET incarnation = 'x'", "state"), ("UPDATE state SET applied_up_to = 7", "state"),
        ("UPDATE state SET time = time + (1 << 41)", "state"), ("UPDATE state SET node = 'dc3'", "damaged"),
    ])
    func tableWithAnInvalidStateRowIsRebuilt(change: String, said: String) throws {
        try fill(through: 30, applied: 5)
        _ = try shell(replicas.tablePath(), change)
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        #expect(recorder.seen.notices.count == 1 && recorder.seen.notices[0].contains(said), "\(change): \(recorder.seen.notices)")
        #expect(replica.backgroundReplayLastSlot == Slot(30))
        #expect(count(replica, recorder) == .integer(29))
    }

    /// The missing row was chosen, so a peer has it. To vote, the replica only needs to know that the slot was chosen.
    @Test func missingChosenEntryIsTreatedAsCompacted() throws {
        try fill(through: 30, applied: 5)
        _ = try shell(replicas.ledgerPath, "DELETE FROM log_rows WHERE slot = 20")
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        #expect(replica.backgroundReplayLastSlot == Slot(19))
        #expect(replica.ledgerState.chosenUpTo == Slot(30))
        #expect(replica.ledgerState.compactedUpTo == Slot(20))
        #expect(replica.ledgerState.entries.isEmpty)
        #expect(recorder.seen.notices.contains { $0.contains("slot 20") }, "\(recorder.seen.notices)")
    }

    @Test(arguments: [
        Replicas.owner(node: "dc2", id: 2), Replicas.owner(node: "dc2"), Replicas.owner(cluster: "other"),
    ])
    func anotherNodesDirectoryIsRefused(owner: ReplicaOwner) throws {
        try fill(through: 3, applied: 3)
        var foreign = replicas
        foreign.owner = owner
        let error = #expect(throws: StorageError.self) { _ = try foreign.open() }
        #expect(error?.kind == .foreign)
        #expect(
            error?.description.contains("belongs to node dc1 (n1), shard shard1, of cluster demo; this is node \(owner.nodeName)") == true)
    }

    @Test func anotherShardsDirectoryIsRefused() throws {
        try fill(through: 3, applied: 3)
        var foreign = replicas
        foreign.owner = Replicas.owner(shard: "shard2")
        try FileManager.default.moveItem(atPath: replicas.path, toPath: foreign.path)
        #expect(throws: StorageError.self) { _ = try foreign.open() }
    }

    @Test func tableOfAnotherIncarnationIsNotUsed() throws {
        try fill(through: 3, applied: 3)
        let other = Replicas()
        try other.open(incarnation: 0xDEF).close()
        try FileManager.default.removeItem(atPath: replicas.tablePath())
        try FileManager.default.copyItem(atPath: other.tablePath(), toPath: replicas.tablePath())
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        #expect(recorder.seen.notices.contains { $0.contains("belongs to another incarnation") }, "\(recorder.seen.notices)")
        #expect(count(replica, recorder) == .integer(2))
    }

    @Test func newerSchemaVersionIsRefused() throws {
        try fill(through: 3, applied: 3)
        _ = try shell(replicas.ledgerPath, "PRAGMA user_version = 18; INSERT INTO migrations VALUES (18, 'V0018_x', '', '', '0.9.0')")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .newerVersion)
        #expect(error?.description.contains("schema version 18, this decree knows versions up to 17") == true)
        #expect(error?.description.hasSuffix("start decree 0.9.0 or newer on it") == true)
    }

    /// A release with more features may use the same file format.
    @Test func unknownFeatureLevelPreventsStartup() throws {
        try fill(through: 3, applied: 3)
        let before = try shell(replicas.ledgerPath, "SELECT boot FROM identity")
        _ = try shell(replicas.ledgerPath, "INSERT INTO replicated_settings VALUES (3, 99, 4096, '0.9.0')")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .newerVersion)
        #expect(error?.description.contains("feature level 99") == true)
        #expect(error?.description.hasSuffix("start decree 0.9.0 or newer on it") == true)
        #expect(try shell(replicas.ledgerPath, "SELECT boot FROM identity") == before, "left as it was found")
    }

    @Test func aNewFileHasTheSchemaThatAllMigrationsMake() throws {
        try replicas.open().close()
        let schema = "SELECT group_concat(sql, ';') FROM (SELECT sql FROM sqlite_schema ORDER BY name)"
        for (path, migrations) in [(replicas.ledgerPath, Migration.ledger), (replicas.tablePath(), Migration.table)] {
            let migrated = try Connection(path: path + ".model", access: .readWrite, busyTimeout: 0)
            for migration in migrations { try migrated.execute(String(decoding: migration.sql, as: UTF8.self)) }
            let (expected, found) = (try migrated.text(schema), try Connection(path: path, access: .readOnly, busyTimeout: 0).text(schema))
            #expect(expected != nil && found == expected)
        }
    }

    @Test func migrationWithChangedChecksumPreventsStartup() throws {
        try fill(through: 3, applied: 3)
        _ = try shell(replicas.tablePath(), "UPDATE migrations SET checksum = 'x'")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .newerVersion)
        #expect(error?.description.contains("V0001_table (x)") == true)
    }

    @Test func foreignSQLiteFileIsRefusedAndLeftUnchanged() throws {
        try FileManager.default.createDirectory(atPath: replicas.path, withIntermediateDirectories: true)
        _ = try shell(replicas.ledgerPath, "CREATE TABLE recipes (name)")
        let error = #expect(throws: StorageError.self) { _ = try replicas.open() }
        #expect(error?.kind == .foreign)
        #expect(try shell(replicas.ledgerPath, "PRAGMA journal_mode; SELECT count(*) FROM sqlite_schema") == "delete\n1")
    }

    @Test func directoryLockErrorNamesTheHoldingProcess() throws {
        let lock = try NodeDirectoryLock(directory: replicas.directory.path)
        let error = #expect(throws: StorageError.self) { _ = try NodeDirectoryLock(directory: replicas.directory.path) }
        #expect(error?.kind == .inUse)
        #expect(error?.description.contains("process \(ProcessInfo.processInfo.processIdentifier):") == true)
        withExtendedLifetime(lock) {}
    }

    @Test func aSecondProcessIsRefusedAfterLOCKWasDeleted() throws {
        let lock = try NodeDirectoryLock(directory: replicas.directory.path)
        try FileManager.default.removeItem(atPath: replicas.directory.path + "/LOCK")
        #expect(#expect(throws: StorageError.self) { _ = try NodeDirectoryLock(directory: replicas.directory.path) }?.kind == .inUse)
        #expect(#expect(throws: StorageError.self) { _ = try NodeDirectoryLock(reading: replicas.directory.path) }?.kind == .inUse)
        withExtendedLifetime(lock) {}
    }

    @Test func directoryLockIsReleasedOnDeinit() throws {
        do { _ = try NodeDirectoryLock(directory: replicas.directory.path) }
        _ = try NodeDirectoryLock(directory: replicas.directory.path)
    }
}
