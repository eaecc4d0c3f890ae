import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// Tests what the `sqlite3` shell finds in a replica's directory.
@Suite struct PlainSQLiteTests {
    private let replicas = Replicas()

    private func open(applying entries: [SlottedEntry]) throws -> OpenReplica {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        replica.table.apply(entries)
        return replica
    }

    private func keyCount() throws -> String { try shell(replicas.linkPath, "SELECT count(*) FROM strings") }

    @Test func tableLinkPointsToTheRebuiltTable() throws {
        try open(applying: log(through: 4)).close()
        unlink(replicas.tablePath())
        try replicas.open().close()
        #expect(try keyCount() == "3")
    }

    @Test(arguments: ["table.sqlite", "table-000001.sqlite", "table-000007.sqlite", "table-18446744073709551615.sqlite", "ledger.sqlite"])
    func newReplicaOpensDespiteEmptyDatabaseFile(name: String) throws {
        mkdir(replicas.path, 0o755)
        try "".write(toFile: "\(replicas.path)/\(name)", atomically: false, encoding: .utf8)
        try open(applying: log(through: 4)).close()
        #expect(try keyCount() == "3")
    }

    @Test func replicaWithEmptiedFilesIsNotMistakenForANewOne() throws {
        try open(applying: log(through: 4)).close()
        for path in [replicas.ledgerPath, replicas.tablePath()] { truncate(path, 0) }
        #expect(throws: StorageError.self) { _ = try replicas.open() }
    }

    @Test func readingAStoppedTableCreatesNoShmFile() throws {
        try open(applying: log(through: 4)).close()
        unlink(replicas.tablePath() + "-shm")
        #expect(try StoredTable(path: replicas.tablePath()).keyCount == 3)
        #expect(!FileManager.default.fileExists(atPath: replicas.tablePath() + "-shm"))
    }

    @Test func regularFileInPlaceOfTableSymlinkIsRenamed() throws {
        mkdir(replicas.path, 0o755)
        _ = try shell(replicas.linkPath, "CREATE TABLE mine AS SELECT 7")
        try open(applying: log(through: 4)).close()
        #expect(try keyCount() == "3")
        #expect(try shell(replicas.linkPath + ".copy1", "SELECT * FROM mine") == "7")
    }

    @Test func closeLeavesAnEmptyWALAndAShmFile() throws {
        try open(applying: log(through: 4)).close()
        for path in [replicas.ledgerPath, replicas.tablePath()] {
            #expect(FileManager.default.contents(atPath: path + "-wal")?.isEmpty == true)
            #expect(FileManager.default.fileExists(atPath: path + "-shm"))
        }
    }

    @Test func eachTableRefusesTheWritesOfAShell() throws {
        try open(applying: log(through: 4)).close()
        for (path, table) in [(replicas.ledgerPath, "log_rows"), (replicas.linkPath, "key_values")] {
            #expect(try run("/bin/sh", ["-c", "sqlite3 \(path) 'DELETE FROM \(table)' 2>&1; true"]).contains("would bypass Paxos"))
            let unguarded = "SELECT tbl_name FROM sqlite_schema WHERE type <> 'view' GROUP BY 1 HAVING sum(type = 'trigger') <> 3"
            #expect(try shell(path, unguarded) == "")
        }
        #expect(try keyCount() == "3")
    }

    /// Python's `sqlite3` begins a transaction before each write, and leaves it open after an error.
    @Test(arguments: [false, true]) func refusedShellWriteRollsBackItsTransaction(isOfLedger: Bool) throws {
        try open(applying: log(through: 4)).close()
        let (path, table) = isOfLedger ? (replicas.ledgerPath, "log_rows") : (replicas.tablePath(), "key_values")
        let output = try run("/bin/sh", ["-c", "printf 'BEGIN;\\nDELETE FROM \(table);\\nROLLBACK;\\n' | sqlite3 \(path) 2>&1; true"])
        #expect(output.contains("would bypass Paxos"))
        #expect(output.contains("no transaction is active"))
        #expect(try shell(path, "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND sql NOT LIKE '%RAISE(ROLLBACK%'") == "")
    }

    @Test func startDropsUserIndexesAndStatisticsButKeepsUserViews() throws {
        try open(applying: log(through: 4)).close()
        let files = [(replicas.ledgerPath, "log_rows"), (replicas.tablePath(), "key_values")]
        let names = "SELECT group_concat(name) FROM sqlite_schema"
        let before = try files.map { try shell($0.0, names) + ",mine" }
        for (path, table) in files {
            _ = try shell(path, "CREATE INDEX \"a\"\"b\" ON \(table) (kind ->> '$' COLLATE uint); ANALYZE; CREATE VIEW mine AS SELECT 1")
        }
        try replicas.open().close()
        #expect(try files.map { try shell($0.0, names) } == before)
    }

    @Test func ledgerCommitsDespiteUserIndexOnUnknownSQLFunction() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        _ = try shell(replicas.ledgerPath, "CREATE INDEX mine ON log_rows (sha3(payload))")
        replica.ledger.commit(LedgerWrite(number: 1, entries: [opening]))
        replicas.executor.runDelayed()
        #expect(recorder.seen.receipts == [1] && recorder.seen.failures.isEmpty)
    }

    @Test func prefixViewQueryUsesKeyIndex() throws {
        try open(applying: [opening] + zip(2..., ["user", "user:", "user:é", "user;"]).map { set($0, $1, "v") }).close()
        let query = "SELECT key FROM key_prefixes WHERE prefix = 'user:'"
        #expect(try shell(replicas.linkPath, query) == "user:\nuser:é")
        #expect(try shell(replicas.linkPath, "EXPLAIN QUERY PLAN " + query).contains("(key>? AND key<?)"))
    }

    @Test func briefWritePausesTriggerALimitedNumberOfFlushes() throws {
        var replicas = replicas
        replicas.limits.tune(forReplicaCount: 1)
        let replica = try replicas.open()
        defer { replica.close() }
        replica.table.apply([opening])
        var last: UInt64 = 1
        func isWrittenAfterTwoLooks() throws -> Bool {
            replica.table.apply((last + 1...last + 50).map { set($0, "key", "value") })
            last += 50
            for _ in 0..<2 { replicas.executor.runDelayed() }
            return try shell(replicas.linkPath, "SELECT slot FROM freshness") == "\(last)"
        }
        #expect(try (0..<6).map { _ in try isWrittenAfterTwoLooks() } == [true, true, true, true, false, false])
        for _ in 0..<15 { replicas.executor.runDelayed() }
        #expect(try isWrittenAfterTwoLooks())
    }

    @Test func theGuideNamesOnlyViewsThatExist() throws {
        try replicas.open().close()
        for path in [replicas.ledgerPath, replicas.linkPath] {
            #expect(try shell(path, "SELECT name FROM guide EXCEPT SELECT name FROM sqlite_schema") == "(all others)")
        }
    }

    @Test func freshnessViewProvidesQueryListingUnappliedWrites() throws {
        let replica = try open(applying: log(through: 3))
        defer { replica.close() }
        replicas.executor.runDelayed()
        replica.ledger.commit(LedgerWrite(number: 2, entries: [set(4, "late", "1")]))
        let killed = try replicas.crashed()
        #expect(try shell(killed.linkPath, "SELECT slot, time FROM freshness") == "3|2023-11-14 22:13:20.003")
        let query = try shell(killed.linkPath, "SELECT substr(later_writes, instr(later_writes, 'SELECT')) FROM freshness")
        #expect(try shell(killed.ledgerPath, "SELECT key FROM (\(query))") == "late")
    }

    @Test func freshnessQueryIncludesAnUndecidedTransaction() throws {
        let part = Transaction(conditions: [], commands: [.mutation(.request("SET k 1"))])
        let request = PrepareRequest(
            id: TransactionID(number: 1, coordinator: 7), participants: ["a", "b"], mayWait: false, transaction: part)
        try open(applying: [opening, entry(2, .twoPhase(.prepare(request))), set(3, "other", "1")]).close()
        #expect(try shell(replicas.linkPath, "SELECT later_writes FROM freshness").hasSuffix("slot > 1"))
    }

    @Test(arguments: [true, false]) func newKeysAreFlushedEarlyButOverwritesAreNot(areNew: Bool) throws {
        let replica = try open(applying: [opening])
        defer { replica.close() }
        replica.table.apply((2...101).map { set($0, areNew ? "key\($0)" : "key", "value") })
        replicas.executor.runDelayed()
        #expect(try keyCount() == (areNew ? "100" : "0"))
    }

    @Test func logReplayRecordsSameRefusedWritesAsLiveApply() throws {
        let commands = ["SET a 1", "LPUSH a x", "SET b 1"].map { Command.mutation(.request($0)) }
        let watched = [WatchedKey(key: bytes("a"), modifiedSlot: 1)]
        let first = entry(2, .request("SET a 0"))
        let entries = [
            opening, first, SlottedEntry(slot: Slot(3), entry: first.entry), entry(4, .request("SET a 1 NX")),
            entry(5, .transaction(Transaction(conditions: [], commands: commands))),
            entry(6, .transaction(Transaction(conditions: watched, commands: commands))), entry(7, .request("DEL a")),
        ]
        let replica = try open(applying: entries)
        var killed = try replicas.crashed()
        killed.limits.logReplayChunkEntriesMax = 2
        replica.close()
        try killed.open().close()
        for copy in [replicas, killed] { #expect(try shell(copy.linkPath, "SELECT * FROM refusals") == "3|all\n4|all\n5|1\n6|all") }
    }
}
