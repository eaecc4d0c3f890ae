import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

@Suite struct TransactionTests {
    private func exec(_ commands: Command..., if conditions: [WatchedKey] = []) -> Mutation {
        .transaction(Transaction(conditions: conditions, commands: commands))
    }

    private func slot(of key: String, in shard: Shard) throws -> UInt64 {
        guard case .integers(let slots) = try shard.table.answer(.modifiedSlots(keys: [bytes(key)])), let slot = slots.first else {
            return 0
        }
        return UInt64(slot ?? 0)
    }

    @Test func commandsInATransactionSeeEarlierOnes() throws {
        var shard = try Shard()
        try shard.run(.set("a", "1"))
        let outcome = try shard.run(
            exec(
                .mutation(.increment("a")), .query(.get(key: bytes("a"))), .mutation(.delete("a")),
                .query(.read(CountExisting(keys: [bytes("a")]))),
                .mutation(.set("b", "x")), .mutation(.increment("b")), .query(.count)))
        #expect(
            outcome
                == .transaction([
                    .integer(2), .value("2"), .integer(1), .integer(0), .set(isApplied: true, previous: nil), .failed(.notAnInteger),
                    .integer(1),
                ]))
        #expect(try shard.value("a") == nil)
        #expect(try shard.value("b") == "x")
        #expect(shard.table.rows.rows.count == 1)
    }

    @Test func deletedAndRecreatedKeyGetsANewRowID() throws {
        var shard = try Shard()
        try shard.run(.set("a", "1"))
        try shard.run(exec(.mutation(.delete("a")), .mutation(.set("a", "2"))))
        let row = try #require(shard.table.rows.row(of: bytes("a")))
        #expect(row.id == 2 && row.createdSlot == 3)
    }

    @Test func transactionAbortsIfWatchedKeyChanged() throws {
        var shard = try Shard()
        try shard.run(.set("a", "1"))
        let before = WatchedKey(key: bytes("a"), modifiedSlot: try slot(of: "a", in: shard))
        let absent = WatchedKey(key: bytes("b"), modifiedSlot: 0)
        #expect(try shard.run(exec(.mutation(.increment("a")), if: [before, absent])) == .transaction([.integer(2)]))
        #expect(try shard.run(exec(.mutation(.increment("a")), if: [before])) == .transaction(nil))
        #expect(try shard.table.answer(.transaction(Transaction(conditions: [before], commands: []))) == .transaction(nil))
        try shard.run(.set("b", "1"))
        #expect(try shard.run(exec(.mutation(.increment("a")), if: [absent])) == .transaction(nil))
        #expect(try shard.value("a") == "2")
    }

    @Test func transactionWithOversizedReplyWritesNothing() throws {
        var shard = try Shard()
        try shard.run(.write(SetString(key: bytes("a"), value: [UInt8](repeating: 0, count: 5 << 20))))
        let get = Command.query(.get(key: bytes("a")))
        #expect(try shard.run(exec(.mutation(.set("b", "1")), get, get)) == .failed(.answersTooLarge))
        #expect(try shard.value("b") == nil)
    }

    @Test func flushInsideATransactionIsVisibleToLaterCommands() throws {
        var shard = try Shard()
        try shard.run(.set("a", "1"))
        try shard.run(.set("b", "1"))
        let outcome = try shard.run(
            exec(.mutation(.write(Flush())), .query(.get(key: bytes("a"))), .mutation(.append("b", "2")), .query(.count)))
        #expect(outcome == .transaction([.done, .value(nil), .integer(1), .integer(1)]))
        #expect(shard.table.rows.rows.map(\.key) == [bytes("b")])
    }
}
