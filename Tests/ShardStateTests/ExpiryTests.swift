import DecreeCommands
import DecreeShardState
import Testing

@Suite struct ExpiryTests {
    private func set(_ key: String, _ timeToLive: TimeToLive, _ condition: SetString.Condition = .always) -> Mutation {
        .write(SetString(key: bytes(key), value: bytes("1"), condition: condition, timeToLive: timeToLive))
    }

    private func left(_ shard: Shard, _ key: String = "a") throws -> Outcome {
        try shard.table.answer(.read(GetTimeToLive(key: bytes(key), isAbsoluteTime: false)))
    }

    @Test func keyExpiresWhenTheLogsTimeReachesItsExpiry() throws {
        var shard = try Shard()
        try shard.run(set("a", .milliseconds(100)), at: 1_000)
        #expect(try left(shard) == .integer(100))
        try shard.run(.removeExpired(keys: []), at: 1_099)
        #expect(try shard.value("a") == "1")
        try shard.run(.removeExpired(keys: []), at: 1_100)
        #expect(try shard.value("a") == nil)
        #expect(try left(shard) == .integer(-2))
        #expect(try shard.table.answer(.count) == .integer(1), "its row is still there")
        #expect(try shard.run(.delete("a")) == .integer(0))
        #expect(try shard.table.answer(.count) == .integer(0))
    }

    /// An expired lock can be taken immediately, though its row is not deleted yet.
    @Test func anExpiredKeyIsAbsentForConditions() throws {
        var shard = try Shard()
        try shard.run(set("lock", .milliseconds(100), .ifAbsent), at: 1_000)
        #expect(try shard.run(set("lock", .milliseconds(100), .ifAbsent), at: 1_050) == .set(isApplied: false, previous: nil))
        #expect(try shard.run(set("lock", .milliseconds(100), .ifAbsent), at: 1_100) == .set(isApplied: true, previous: nil))
        #expect(try left(shard, "lock") == .integer(100))
        try shard.run(.removeExpired(keys: []), at: 1_200)
        #expect(try shard.run(.increment("lock")) == .integer(1))
        #expect(try left(shard, "lock") == .integer(-1))
    }

    @Test func theLogsTimeNeverGoesBack() throws {
        var shard = try Shard()
        try shard.run(set("a", .milliseconds(100)), at: 1_000)
        try shard.run(.removeExpired(keys: []), at: 1_100)
        try shard.run(.removeExpired(keys: []), at: 500)
        #expect(try shard.value("a") == nil)
        try shard.run(set("b", .milliseconds(100)), at: 500)
        #expect(try left(shard, "b") == .integer(100))
    }

    @Test func expiryDoesNotRemoveAnOverwrittenKey() throws {
        var shard = try Shard()
        try shard.run(set("a", .milliseconds(100)), at: 1_000)
        try shard.run(.set("a", "2"))
        #expect(try shard.run(.removeExpired(keys: [bytes("a"), bytes("b")]), at: 2_000) == .integer(1))
        #expect(try shard.value("a") == "2")
    }

    @Test func modifyingWritesKeepTheTTLAndOverwritesClearIt() throws {
        let keeping: [Mutation] = [
            .increment("a"), .append("a", "0"), .setRange(key: bytes("a"), offset: 0, value: bytes("2")),
            .incrementDecimal(key: bytes("a"), by: bytes("1.5")), set("a", .unchanged),
            .write(RenameKey(key: bytes("a"), destination: bytes("a"), replaces: true)),
        ]
        for mutation in keeping {
            var shard = try Shard()
            try shard.run(set("a", .milliseconds(100)), at: 1_000)
            try shard.run(mutation, at: 1_000)
            #expect(try left(shard) == .integer(100), "\(mutation)")
        }
        for mutation in [.set("a", "2"), .write(SetStrings(pairs: [.init(key: bytes("a"), value: [])]))] as [Mutation] {
            var shard = try Shard()
            try shard.run(set("a", .milliseconds(100)), at: 1_000)
            try shard.run(mutation)
            #expect(try left(shard) == .integer(-1), "\(mutation)")
        }
        var shard = try Shard()
        try shard.run(set("a", .milliseconds(100)), at: 1_000)
        try shard.run(.write(CopyKey(key: bytes("a"), destination: bytes("b"), replaces: true)))
        try shard.run(.write(RenameKey(key: bytes("a"), destination: bytes("c"), replaces: true)))
        #expect(try left(shard, "b") == .integer(100))
        #expect(try left(shard, "c") == .integer(100))
    }

    struct ConditionCase: Sendable {
        let condition: ExpiryCondition
        /// Whether the condition holds for a key without a TTL, with a shorter one, and with a longer one.
        let holds: [Bool]
    }

    @Test(arguments: [
        ConditionCase(condition: .always, holds: [true, true, true]), ConditionCase(condition: .ifNoTTL, holds: [true, false, false]),
        ConditionCase(condition: .ifHasTTL, holds: [false, true, true]), ConditionCase(condition: .ifLater, holds: [false, true, false]),
        ConditionCase(condition: .ifEarlier, holds: [true, false, true]),
        ConditionCase(condition: .ifHasTTLAndEarlier, holds: [false, false, true]),
    ])
    func expireRespectsItsCondition(test: ConditionCase) throws {
        let before: [TimeToLive] = [.unlimited, .milliseconds(50), .milliseconds(500)]
        for (timeToLive, holds) in zip(before, test.holds) {
            var shard = try Shard()
            try shard.run(set("a", timeToLive), at: 1_000)
            let expire = Mutation.write(Expire(key: bytes("a"), .milliseconds(100), condition: test.condition))
            #expect(try shard.run(expire, at: 1_000) == .integer(holds ? 1 : 0))
            #expect(try left(shard) == .integer(100) || !holds)
        }
    }

    @Test func expireWithAPastTimeDeletesTheKey() throws {
        for timeToLive in [.milliseconds(0), .milliseconds(-5), .until(999), .until(1_000)] as [TimeToLive] {
            var shard = try Shard()
            try shard.run(.set("a", "1"))
            #expect(try shard.run(.write(Expire(key: bytes("a"), timeToLive, condition: .always)), at: 1_000) == .integer(1))
            #expect(try shard.table.answer(.count) == .integer(0))
        }
    }

    @Test func persistAndGetExChangeTheTTL() throws {
        var shard = try Shard()
        try shard.run(set("a", .milliseconds(100)), at: 1_000)
        #expect(try shard.run(.getAndExpire(key: bytes("a"), .until(3_000)), at: 1_000) == .value("1"))
        #expect(try shard.table.answer(.read(GetTimeToLive(key: bytes("a"), isAbsoluteTime: true))) == .integer(3_000))
        let persist = Mutation.write(Expire(key: bytes("a"), .unlimited, condition: .always))
        #expect(try shard.run(persist) == .integer(1))
        #expect(try shard.run(persist) == .integer(0))
        #expect(try shard.run(.getAndExpire(key: bytes("nothing"), .unlimited)) == .value(nil))
    }
}
