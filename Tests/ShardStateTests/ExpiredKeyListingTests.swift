import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// `SCAN` and `RANDOMKEY` on a shard whose leader has yet to delete its expired keys.
@Suite struct ExpiredKeyListingTests {
    private static let expiryTime: UInt64 = 100

    private func rows(expired: Int, lasting: [String], in database: Database = .first) -> MemoryRows {
        var rows = MemoryRows()
        for number in 0..<expired { rows.put(database.stored(bytes("key\(number)")), [], expiry: .at(Self.expiryTime), slot: 1) }
        for name in lasting { rows.put(database.stored(bytes(name)), [], expiry: .at(Self.expiryTime + 1), slot: 1) }
        rows.advance(to: Self.expiryTime)
        return rows
    }

    @Test(arguments: [nil, "*", "key*"] as [String?], [0, 3] as [Int64])
    func aScanLeavesOutExpiredKeys(pattern: String?, databaseNumber: Int64) throws {
        let database = try #require(Database(databaseNumber))
        let rows = rows(expired: 2, lasting: ["key"], in: database)
        let scan = Query.scan(after: 0, count: 10, pattern: pattern.map(bytes), in: database)
        #expect(try StateMachine().answer(scan, from: rows) == .page(next: 0, keys: [bytes("key")]))
    }

    @Test func expiredKeysCountTowardsTheScanPageLimit() throws {
        let rows = rows(expired: 5, lasting: ["key"])
        #expect(try StateMachine().answer(.scan(after: 0, count: 2, pattern: nil), from: rows) == .page(next: 2, keys: []))
    }

    @Test(arguments: [0, 3] as [Int64]) func randomKeySkipsExpiredKeys(databaseNumber: Int64) throws {
        let database = try #require(Database(databaseNumber))
        let rows = rows(expired: 200, lasting: ["key"], in: database)
        for seed: UInt64 in 0..<20 { #expect(try StateMachine().answer(.randomKey(seed: seed, in: database), from: rows) == .value("key")) }
    }

    @Test func randomKeyIsNilIfAllKeysHaveExpired() throws {
        #expect(try StateMachine().answer(.randomKey(seed: 1), from: rows(expired: 3, lasting: [])) == .value(nil))
    }

    @Test func aDatabaseWithoutTTLsIsScannedWithoutLookUps() throws {
        var rows = rows(expired: 0, lasting: ["other"], in: try #require(Database(3)))
        rows.put(bytes("key"), [], expiry: .never, slot: 1)
        let limit = WorkLimit(Work.lookUp - 1)
        let outcome = try StateMachine().answer(.scan(after: 0, count: 10, pattern: nil), from: StagedRows(over: rows, limit: limit))
        #expect(outcome == .page(next: 0, keys: [bytes("key")]))
    }

    @Test(arguments: EntryRules.allCases) func loggedScanAndRandomKeySkipExpiredKeysFromLevelEight(rules: EntryRules) throws {
        var shard = try Shard()
        try shard.run(.write(SetString(key: bytes("key"), value: [], timeToLive: .milliseconds(10))), at: 1)
        let slot = shard.table.appliedUpTo + 1
        let reads: [Command] = [.query(.scan(after: 0, count: 10, pattern: nil)), .query(.randomKey(seed: 1))]
        let command = SessionCommand(
            session: Shard.session, sequence: slot, answeredBelow: slot,
            mutation: .transaction(Transaction(conditions: [], commands: reads)),
            time: Self.expiryTime, answerBytesMax: 1 << 20, workMax: .max, rules: rules)
        let listed = rules == .level8 || rules == .approvedLongTransaction ? [] : [bytes("key")]
        let expected = Outcome.transaction([.page(next: 0, keys: listed), .value(listed.first)])
        #expect(try shard.table.apply(bytes: command.bytes, slot: slot, stamp: shard.stamp) == expected)
    }
}
