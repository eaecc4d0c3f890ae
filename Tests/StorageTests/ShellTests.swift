import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// People may read the files with the `sqlite3` shell while the node runs.
@Suite struct ShellTests {
    let replicas = Replicas()

    @Test func shellSessionsDoNotDeleteTheWAL() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        var last: UInt64 = 0
        for round in 1...5 {
            let entries = (last + 1...last + 20).map { $0 == 1 ? opening : set($0, "key\($0)", "value") }
            replica.ledger.commit(LedgerWrite(number: UInt64(round), entries: entries, chosenUpTo: Slot(last + 20)))
            replica.table.apply(entries)
            replicas.executor.runDelayed()
            last += 20
            #expect(try shell(replicas.ledgerPath, "SELECT last_slot FROM replica") == "\(last)")
            #expect(try shell(replicas.tablePath(), "SELECT count(*) FROM keys") == "\(last - 1)")
        }
        // The shell closed the file last. If it had believed that it was the only user, it would have deleted the write-ahead log.
        let crashed = try replicas.crashed()
        replica.close()
        let afterCrash = try crashed.open()
        #expect(afterCrash.backgroundReplayLastSlot == Slot(100))
        #expect(recorder.seen.failures.isEmpty)
    }

    @Test func aShellWithAnOpenReadDoesNotStopWrites() throws {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: 10)))
        let reader = Process()
        let input = Pipe()
        let output = Pipe()
        reader.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        reader.arguments = ["sqlite3", replicas.ledgerPath]
        reader.standardInput = input
        reader.standardOutput = output
        try reader.run()
        try input.fileHandleForWriting.write(contentsOf: Array("BEGIN; SELECT count(*) FROM log;\n".utf8))
        #expect(String(decoding: output.fileHandleForReading.availableData, as: UTF8.self) == "10\n")
        replica.ledger.commit(LedgerWrite(number: 2, entries: [set(11, "a", "b")]))
        #expect(recorder.seen.receipts == [1, 2])
        try input.fileHandleForWriting.write(contentsOf: Array("SELECT count(*) FROM log; COMMIT; SELECT count(*) FROM log;\n".utf8))
        try input.fileHandleForWriting.close()
        #expect(String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self) == "10\n11\n")
        reader.waitUntilExit()
    }

    @Test func viewsShowLogAndKeysAsReadableText() throws {
        let replica = try replicas.open()
        let entries = [
            opening, set(2, "greeting", "hello"), entry(3, .write(Increment(key: bytes("größe"), by: 5))),
            entry(4, .write(SetString(key: bytes(String(repeating: "k", count: 300)), value: []))),
            SlottedEntry(slot: Slot(5), entry: Entry(ballot: ballot(2, 3), stamp: .zero, content: .noOperation)),
        ]
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(2, 3), entries: entries, chosenUpTo: Slot(4)))
        replica.table.apply(Array(entries.prefix(4)))
        replicas.executor.runDelayed()
        let log = try shell(
            replicas.ledgerPath, "SELECT slot, ballot, time, kind, operation, substr(key, 1, 9), length(key), is_chosen FROM log_entries")
        #expect(
            log == """
                1|1.1|2023-11-14 22:13:20.001|command|open session||0|1
                2|1.1|2023-11-14 22:13:20.002|command|set|greeting|8|1
                3|1.1|2023-11-14 22:13:20.003|command|increment|größe|5|1
                4|1.1|2023-11-14 22:13:20.004|command|set|kkkkkkkkk|300|1
                5|2.3|1970-01-01 00:00:00.000|no-operation||||0
                """)
        #expect(
            try shell(replicas.ledgerPath, "SELECT * FROM replica")
                == "demo|dc1|shard1|0000000000000abc|1|gathering|2.3|4|0|1|5|table-000001.sqlite|1")
        #expect(
            try shell(replicas.tablePath(), "SELECT * FROM keys WHERE length(key) < 10")
                == "1|greeting|hello|string|5|2|2||0\n2|größe|5|string|1|3|3||0")
        #expect(try shell(replicas.tablePath(), "SELECT session, node_id, answered_below FROM open_sessions") == "000100000000002a|1|2")
    }

    @Test func viewsShowElementsAsReadableText() throws {
        let replica = try replicas.open()
        let second = try #require(Database(2))
        let changes: [Mutation] = [
            .request("HSET h name Ada größe 170"), .request("SADD s x"), .request("ZADD z -1.5 low 20 high 3 middle"),
            .request("RPUSH l a b", in: second), .request("LPUSH l first", in: second), .request("XADD x 1526919030474-55 user 7"),
            .request("SADD gone x"), .write(DeleteKeys(keys: [bytes("gone")])),
            .write(RenameKey(key: bytes("s"), destination: bytes("t"), replaces: true)),
        ]
        let entries = [opening] + changes.enumerated().map { entry(UInt64($0.offset) + 2, $0.element) }
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(UInt64(entries.count))))
        replica.table.apply(entries)
        replicas.executor.runDelayed()
        let path = replicas.tablePath()
        #expect(
            try shell(path, "SELECT key, kind, value FROM keys ORDER BY key")
                == "h|hash|2 elements\nl|list|3 elements\nt|set|1 elements\nx|stream|1 elements\nz|sorted set|3 elements")
        #expect(try shell(path, "SELECT * FROM hashes ORDER BY field") == "h|größe|170|0\nh|name|Ada|0")
        #expect(try shell(path, "SELECT * FROM sets") == "t|x|0")
        #expect(try shell(path, "SELECT * FROM sorted_sets WHERE key = 'z'") == "z|low|-1.5|0\nz|middle|3.0|0\nz|high|20.0|0")
        #expect(try shell(path, "SELECT * FROM lists") == "l|0|first|2\nl|1|a|2\nl|2|b|2")
        #expect(try shell(path, "SELECT * FROM streams") == "x|1526919030474-55|4:user1:7|0")
        #expect(
            try shell(
                path, "SELECT count(*) FROM elements WHERE collection NOT IN (SELECT CAST(CAST(value AS TEXT) AS INTEGER) FROM key_values)")
                == "0")
    }

    @Test func filesHaveTheExpectedPragmasAndApplicationIDs() throws {
        try replicas.open().close()
        for (path, version) in [(replicas.ledgerPath, 17), (replicas.tablePath(), 25)] {
            let pragmas = "PRAGMA page_size; PRAGMA journal_mode; PRAGMA user_version; PRAGMA auto_vacuum"
            #expect(try shell(path, pragmas) == "4096\nwal\n\(version)\n2")
            #expect(try shell(path, "PRAGMA integrity_check; SELECT count(*) FROM migrations") == "ok\n\(version)")
        }
        #expect(try shell(replicas.ledgerPath, "PRAGMA application_id") == "\(0x4463_724C)")
        #expect(try shell(replicas.tablePath(), "PRAGMA application_id") == "\(0x4463_7254)")
    }
}
