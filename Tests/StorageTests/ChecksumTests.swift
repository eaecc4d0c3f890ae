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

/// Reads have to detect changes that the disk made to a table. Tables at the same slot have to be comparable.
@Suite struct ChecksumTests {
    let replicas = Replicas()
    let recorder = Recorder()

    /// A replica with three keys. Its file was changed while it was closed, in a way that neither SQLite nor the page checksums detect.
    private func changed(by sql: String) throws -> Replicas {
        let replica = try replicas.open(recorder)
        replica.ledger.commit(LedgerWrite(number: 1, entries: log(through: 4), chosenUpTo: Slot(4)))
        replica.table.apply(log(through: 4))
        replica.close()
        _ = try shell(replicas.tablePath(), sql)
        #expect(try shell(replicas.tablePath(), "PRAGMA integrity_check") == "ok")
        try blessPages(of: replicas.tablePath())
        return replicas
    }

    @Test(arguments: [
        "value = x'00'", "created_slot = 9", "modified_slot = 9", "checksum = checksum + 1", "key = CAST('key3x' AS BLOB), id = 100",
    ])
    func corruptRowIsReportedAndNeverReturned(assignment: String) throws {
        let replica = try changed(by: "UPDATE key_values SET \(assignment) WHERE key = CAST('key3' AS BLOB)").open(recorder)
        replica.table.read([.get(key: bytes("key2"))])
        #expect(recorder.seen.answers.last == .value(bytes("value2")))
        replica.table.read([.get(key: bytes(assignment.hasPrefix("key") ? "key3x" : "key3"))])
        #expect(recorder.seen.answers.count == 1)
        #expect(recorder.seen.damages.map { $0.contains("key_values does not match its checksum") } == [true])
        replica.close()
        let again = Recorder()
        let second = try replicas.open(again)
        second.table.read([.get(key: bytes("key3"))])
        #expect(again.seen.answers == [.value(bytes("value3"))])
    }

    @Test(arguments: ["last_stamp = 1", "answered_below = 3", "results = x'00'", "time_to_live = 5", "checksum = 0"])
    func tableWithACorruptSessionIsRebuilt(assignment: String) throws {
        let good = Recorder()
        let replica = try changed(by: "UPDATE sessions SET \(assignment)").open(good)
        #expect(good.seen.notices.count == 1 && good.seen.notices[0].contains("does not match its checksum"), "\(good.seen.notices)")
        #expect(replica.backgroundReplayLastSlot == Slot(4))
        replica.close()
        #expect(try shell(replicas.tablePath(2), "SELECT answered_below > 0, checksum <> 0 FROM sessions") == "1|1")
    }

    /// The hash must not depend on how the rows were written: with or without a restart between them, in one transaction or in many.
    @Test func equalTablesHaveEqualHashes() throws {
        let entries = Self.history(through: 3000)
        let whole = try replicas.open(recorder)
        whole.table.apply(entries)
        let other = Replicas()
        let chunks = Recorder()
        var replica = try other.open(chunks)
        for (number, start) in stride(from: 0, to: entries.count, by: 170).enumerated() {
            let batch = Array(entries[start..<min(start + 170, entries.count)])
            let last = batch[batch.count - 1].slot
            replica.ledger.commit(LedgerWrite(number: UInt64(number + 1), entries: batch, chosenUpTo: last))
            replica.table.apply(batch)
            guard number.isMultiple(of: 4) else { continue }
            replica.close()
            replica = try other.open(chunks)
        }
        #expect(recorder.seen.hashes.map(\.slot) == [Slot(1024), Slot(2048)])
        #expect(chunks.seen.hashes == recorder.seen.hashes)
    }

    @Test func differentValueGivesADifferentTableHash() throws {
        var entries = Self.history(through: 1024)
        try replicas.open(recorder).table.apply(entries)
        entries[700] = set(701, "written once", "value")
        let (other, others) = (Recorder(), Replicas())
        try others.open(other).table.apply(entries)
        #expect(recorder.seen.hashes.count == 1 && other.seen.hashes.count == 1)
        #expect(recorder.seen.hashes != other.seen.hashes)
    }

    /// A table without checksums gets them when it is opened.
    @Test func tableWithoutChecksumsIsMigrated() throws {
        let entries = Self.history(through: 1500)
        let first = try replicas.open(recorder)
        first.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: Slot(1500)))
        first.table.apply(entries)
        first.close()
        let checksums =
            "SELECT sum(checksum & 0xFFFFFFFF), sum(checksum >> 32) FROM key_values; SELECT checksum FROM sessions; "
            + "SELECT rows_hash FROM state"
        let before = try shell(replicas.tablePath(), checksums)
        let (current, migration) = (replicas.path + "/current.sqlite", Migration.table[0])
        try run("/bin/mv", [replicas.tablePath(), current])
        let copies = [
            "migrations": "number, name, checksum, applied_at FROM current.migrations WHERE number = 1",
            "state":
                "id, cluster, node, node_id, shard, shard_id, incarnation, generation, applied_up_to, key_count, largest_id FROM current.state",
            "key_values": "id, key, value, kind, created_slot, modified_slot, expires_at FROM current.key_values",
            "sessions": "session, time_to_live, last_stamp, answered_below, results FROM current.sessions",
        ]
        let script =
            "PRAGMA auto_vacuum = INCREMENTAL; \(String(decoding: migration.sql, as: UTF8.self)) ATTACH '\(current)' AS current;"
            + copies.map { "INSERT INTO \($0) SELECT \($1);" }.joined() + "PRAGMA user_version = 1; PRAGMA application_id = 1147368020"
        #expect(try shell(replicas.tablePath(), script) == "")
        unlink(replicas.tablePath() + "-sums")
        try replicas.open(recorder).close()
        #expect(recorder.seen.notices == [])
        #expect(try shell(replicas.tablePath(), checksums) == before)
        #expect(try shell(replicas.tablePath(), "SELECT max(number) FROM migrations; PRAGMA user_version") == "25\n25")
    }

    private static func history(through last: UInt64) -> [SlottedEntry] {
        var random = RandomCommands(seed: 11, isFirstRelease: true)
        return [opening] + (2...last).map { entry($0, random.mutation(), answeredBelow: $0 > 20 ? $0 - 20 : 1) }
    }
}
