import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// `WATCH` of keys that do not exist.
@Suite struct AbsentKeysTests {
    private func watch(_ key: String, in shard: inout Shard) throws -> WatchedKey {
        var version: Int64?
        if case .integers(let versions) = try shard.run(.watchAbsent(keys: [bytes(key)])) { version = versions[0] }
        return WatchedKey(key: bytes(key), modifiedSlot: UInt64(try #require(version)))
    }

    private func holds(_ watched: WatchedKey, in shard: Shard) throws -> Bool {
        try shard.table.answer(.transaction(Transaction(conditions: [watched], commands: []))) != .transaction(nil)
    }

    private static let writes: [[Mutation]] = [
        [.set("k", "5"), .delete("k")], [.increment("k"), .write(Flush())],
        [.write(SetString(key: bytes("k"), value: [1], timeToLive: .until(5))), .removeExpired(keys: [])],
        [.set("a", "1"), .write(RenameKey(key: bytes("a"), destination: bytes("k"), replaces: true)), .write(Flush(database: .first))],
        [
            .literal("SADD k 1"),
            .literal("SREM k 1"),
        ],
        [.transaction(Transaction(conditions: [], commands: [.mutation(.set("k", "5")), .mutation(.delete("k"))]))],
    ]

    @Test(arguments: writes) func watchFailsIfAnAbsentKeyWasCreatedAndDeleted(mutations: [Mutation]) throws {
        var shard = try Shard()
        let watched = try watch("k", in: &shard)
        for (index, mutation) in mutations.enumerated() { try shard.run(mutation, at: UInt64(10 * index)) }
        #expect(try shard.table.answer(.read(CountExisting(keys: [bytes("k")]))) == .integer(0))
        #expect(try !holds(watched, in: shard))
        let again = try watch("k", in: &shard)
        #expect(try holds(again, in: shard))
        #expect(try !holds(watched, in: shard), "another client's WATCH does not hide the write")
    }

    @Test func watchOfAbsentKeySurvivesCommandsThatDoNotCreateIt() throws {
        var shard = try Shard()
        let watched = try watch("k", in: &shard)
        let others: [Mutation] = [
            .set("other", "1"), .delete("k"), .set("k", "1", .ifPresent), .write(Flush()), .watchAbsent(keys: [bytes("k")]),
            .combineBits(.or, destination: bytes("made"), sources: [bytes("k")]),
        ]
        for mutation in others { try shard.run(mutation) }
        #expect(try holds(watched, in: shard))
        #expect(try holds(WatchedKey(key: bytes("k"), modifiedSlot: 0), in: shard), "as watched below feature level 3")
    }

    @Test func watchOfAbsentKeyFailsIfKeyWasCreatedBeforeWatchApplied() throws {
        var shard = try Shard()
        try shard.run(.set("k", "1"))
        let watched = try watch("k", in: &shard)
        #expect(try !holds(watched, in: shard))
        try shard.run(.delete("k"))
        #expect(try !holds(watched, in: shard))
    }

    @Test func watchVersionsFromAnEarlierMoveAttemptAreDiscarded() throws {
        var former = try Shard()
        let watched = try watch("k", in: &former)
        let versions = Mutation.transfer(.absentKeys(attempt: 1, former.table.machine.absentKeys))
        let command = SessionCommand(session: Shard.session, sequence: 1, answeredBelow: 1, mutation: versions)
        #expect(try SessionCommand(bytes: command.bytes) == command)
        var shard = try Shard()
        let keys = KeyBounds(lower: [], upper: nil)
        try shard.run(.transfer(.prepare(attempt: 1, keys)))
        #expect(try shard.run(versions) == .done)
        try shard.run(.transfer(.prepare(attempt: 2, keys)))
        #expect(try shard.run(versions) == .failed(.transferOutdated))
        try shard.run(.transfer(.open(attempt: 2, time: 0, sourceSlotCount: 9)))
        #expect(try !holds(watched, in: shard))
    }

    @Test func oldestWatchedKeysAreEvictedAndCountAsChanged() throws {
        var shard = try Shard()
        let oldest = try watch("oldest", in: &shard)
        for round in 0..<12 {
            let recent = try watch("recent \(round)", in: &shard)
            try shard.run(.watchAbsent(keys: (0..<1000).map { bytes("\(round) \($0)") }))
            #expect(try holds(recent, in: shard))
            #expect(shard.table.machine.absentKeys.versions.count <= AbsentKeys.countMax)
        }
        #expect(try !holds(oldest, in: shard))
    }
}
