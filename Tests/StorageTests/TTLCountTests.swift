import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

@Suite("A table counts its TTLs") struct TTLCountTests {
    let replicas = Replicas()

    /// The entry of slot n has the time 10 n.
    private func entries(_ mutations: [Mutation]) -> [SlottedEntry] { [opening] + mutations.enumerated().map { entry(UInt64($0 + 2), $1) } }

    @Test(arguments: [false, true]) func ttlCountsSurviveARestartAndAnUpgrade(isOfEarlierRelease: Bool) throws {
        let requests = [
            "SET a 1 PXAT 5000", "SET b 1 PXAT 9000", "SET b 2", "HSETEX h PXAT 900 FIELDS 1 f v", "PEXPIREAT h 3000", "RENAME a c",
            "HSETEX g PXAT 900 FIELDS 1 f v",
        ]
        let all = entries(requests.map { .request($0) })
        let first = try replicas.open()
        first.ledger.commit(LedgerWrite(number: 1, entries: all, chosenUpTo: Slot(UInt64(all.count))))
        first.table.apply(all)
        first.close()
        if isOfEarlierRelease {
            try dropGuards(of: replicas.tablePath())
            let downgrade =
                "ALTER TABLE state DROP COLUMN ttl_counts; ALTER TABLE state DROP COLUMN state_checksum; "
                + "ALTER TABLE state DROP COLUMN machine_hash; "
                + "DROP VIEW guide; DROP VIEW freshness; DROP TABLE refusals; DELETE FROM migrations WHERE number > 17; PRAGMA user_version = 17"
            _ = try shell(replicas.tablePath(), downgrade)
        }
        let recorder = Recorder()
        let second = try replicas.open(recorder)
        second.table.read([.keyCounts], at: ReadTime(groupClockMilliseconds: 500))
        let counts = try #require(recorder.seen.answers.last.flatMap { KeyCounts($0) }).entries[0]
        #expect([counts.keys, counts.expiringKeys, counts.averageTTL, counts.hashesWithExpiringFields] == [4, 2, 3500, 2])
        #expect(try shell(replicas.tablePath(), "SELECT ttl_counts FROM state") == "0:2:8000:2")
    }

    @Test func eachExpiredKeyAndFieldCountsOnce() throws {
        let requests = [
            "SET removed 1 PX 1", "SET replaced 1 PX 1", "SET past 1", "EXPIRE past -1", "SET replaced 2", "SET deleted 1 EX 9",
            "DEL deleted",
            "HSET h a 1 b 2 c 3 d 4", "HEXPIRE h 0 FIELDS 1 a", "HGETEX h PXAT 1 FIELDS 1 b", "HDEL h c", "HSETEX h PX 1 FIELDS 2 e 5 f 6",
        ]
        let removal = Mutation.removeExpired(keys: ["removed", "replaced", "h"].map { bytes($0) })
        let replica = try replicas.open()
        replica.table.apply(entries(requests.map { .request($0) } + [removal, removal]))
        #expect(replicas.expiredTotals.counts == ExpiredCounts(keys: 3, fields: 4))
    }

    @Test func averageTTLAcrossShardsIsWeightedByKeyCount() throws {
        func counts(_ columns: Int64...) throws -> KeyCounts {
            try #require(KeyCounts(.integers(columns.flatMap { [Int64?](repeating: $0, count: Database.count) })))
        }
        var sum = try counts(5)
        sum.add(try counts(3, 3, 100, 1))
        sum.add(try counts(2, 1, 500, 1))
        #expect(try sum == counts(10, 4, 200, 2))
    }
}
