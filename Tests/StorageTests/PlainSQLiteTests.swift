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

/// What the `sqlite3` shell finds in a replica's directory.
@Suite struct PlainSQLiteTests {
    private let replicas = Replicas()

    private func open(applying entries: [SlottedEntry]) throws -> OpenReplica {
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        replica.table.apply(entries)
        return replica
    }

    private func keyCount() throws -> String { try shell(replicas.linkPath, "SELECT count(*) FROM strings") }

    @Test func thePathLeadsToATableThatWasRebuilt() throws {
        try open(applying: log(through: 4)).close()
        unlink(replicas.tablePath())
        try replicas.open().close()
        #expect(try keyCount() == "3")
    }

    @Test(arguments: ["table.sqlite", "table-000001.sqlite", "table-000007.sqlite", "table-18446744073709551615.sqlite", "ledger.sqlite"])
    func anEmptyFileDoesNotStopANewReplica(name: String) throws {
        mkdir(replicas.path, 0o755)
        try "".write(toFile: "\(replicas.path)/\(name)", atomically: false, encoding: .utf8)
        try open(applying: log(through: 4)).close()
        #expect(try keyCount() == "3")
    }

    @Test func aReplicaWhoseFilesWereEmptiedIsNotTakenForANewOne() throws {
        try open(applying: log(through: 4)).close()
        for path in [replicas.ledgerPath, replicas.tablePath()] { truncate(path, 0) }
        #expect(throws: StorageError.self) { _ = try replicas.open() }
    }

    @Test func aStoppedCopyIsReadWithoutMakingItsIndex() throws {
        try open(applying: log(through: 4)).close()
        unlink(replicas.tablePath() + "-shm")
        #expect(try StoredTable(path: replicas.tablePath()).keyCount == 3)
        #expect(!FileManager.default.fileExists(atPath: replicas.tablePath() + "-shm"))
    }

    @Test func aCopyInThePlaceOfTheLinkIsKeptUnderAnotherName() throws {
        mkdir(replicas.path, 0o755)
        _ = try shell(replicas.linkPath, "CREATE TABLE mine AS SELECT 7")
        try open(applying: log(through: 4)).close()
        #expect(try keyCount() == "3")
        #expect(try shell(replicas.linkPath + ".copy1", "SELECT * FROM mine") == "7")
    }

    @Test func aClosedFileHasAllWritesAndWhatAReaderNeeds() throws {
        try open(applying: log(through: 4)).close()
        for path in [replicas.ledgerPath, replicas.tablePath()] {
            #expect(FileManager.default.contents(atPath: path + "-wal")?.isEmpty == true)
            #expect(FileManager.default.fileExists(atPath: path + "-shm"))
        }
    }

    @Test func theGuideNamesOnlyViewsThatExist() throws {
        try replicas.open().close()
        for path in [replicas.ledgerPath, replicas.linkPath] {
            #expect(try shell(path, "SELECT name FROM guide EXCEPT SELECT name FROM sqlite_schema") == "(all others)")
        }
    }

    @Test func aKilledTableHasTheQueryForItsMissingWrites() throws {
        let replica = try open(applying: log(through: 3))
        defer { replica.close() }
        replicas.executor.runDelayed()
        replica.ledger.commit(LedgerWrite(number: 2, entries: [set(4, "late", "1")]))
        let killed = try replicas.crashed()
        #expect(try shell(killed.linkPath, "SELECT slot, time FROM freshness") == "3|2023-11-14 22:13:20.003")
        let query = try shell(killed.linkPath, "SELECT substr(later_writes, instr(later_writes, 'SELECT')) FROM freshness")
        #expect(try shell(killed.ledgerPath, "SELECT key FROM (\(query))") == "late")
    }

    @Test func thatQueryIncludesAnUndecidedTransaction() throws {
        let part = Transaction(conditions: [], commands: [.mutation(.request("SET k 1"))])
        let request = PrepareRequest(
            id: TransactionID(number: 1, coordinator: 7), participants: ["a", "b"], mayWait: false, transaction: part)
        try open(applying: [opening, entry(2, .twoPhase(.prepare(request))), set(3, "other", "1")]).close()
        #expect(try shell(replicas.linkPath, "SELECT later_writes FROM freshness").hasSuffix("slot > 1"))
    }

    @Test(arguments: [true, false]) func underLoadOnlyNewKeysAreWrittenEarly(areNew: Bool) throws {
        let replica = try open(applying: [opening])
        defer { replica.close() }
        replica.table.apply((2...101).map { set($0, areNew ? "key\($0)" : "key", "value") })
        replicas.executor.runDelayed()
        #expect(try keyCount() == (areNew ? "100" : "0"))
    }

    @Test func refusalsAreRecordedAlsoByAReplay() throws {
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
        killed.limits.replayEntriesMax = 2
        replica.close()
        try killed.open().close()
        for copy in [replicas, killed] { #expect(try shell(copy.linkPath, "SELECT * FROM refusals") == "3|all\n4|all\n5|1\n6|all") }
    }
}
