import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// A script's effects from feature level 3 on.
@Suite struct PreconditionsTests {
    private let conflict = Outcome.failed(.outOfOrder)

    private func effects(_ preconditions: Preconditions, _ expected: [ExpectedRow] = [], _ mutations: [Mutation]) -> Mutation {
        let transaction = Transaction(conditions: [], expected: expected, commands: mutations.map { .mutation($0) }, reply: bytes("done"))
        return .transaction(transaction.with(preconditions: preconditions))
    }

    private func row(_ key: String, in shard: Shard) throws -> ExpectedRow {
        let collection = try #require(try shard.table.rows.collection(of: bytes(key)))
        return ExpectedRow(key: bytes(key), content: .collection(collection), expiresAt: nil)
    }

    @Test func preconditionsRoundTrip() throws {
        var preconditions = Preconditions(time: 7)
        preconditions.libraries = .max
        for mutation in [effects(preconditions, [], [.increment("a")]), .watchAbsent(keys: [bytes("a"), []])] {
            let command = SessionCommand(session: Shard.session, sequence: 1, answeredBelow: 1, mutation: mutation)
            #expect(try SessionCommand(bytes: command.bytes) == command)
        }
    }

    @Test func keysDoNotExpireBetweenAScriptsWrites() throws {
        var shard = try Shard()
        try shard.run(.removeExpired(keys: []), at: 1_060)
        let short = Mutation.write(SetString(key: bytes("a"), value: bytes("100"), timeToLive: .until(1_020)))
        #expect(try shard.run(effects(Preconditions(time: 1_000), [], [short, .increment("a")]), at: 1_000) == .value("done"))
        #expect(try shard.value("a") == nil)
        #expect(shard.table.rows.row(of: bytes("a"))?.value == bytes("101"))
    }

    @Test(arguments: [(UInt64(1_009), true), (1_010, false)])
    func scriptConflictsIfAFieldExpiredSinceItRan(logTime: UInt64, isApplied: Bool) throws {
        var shard = try Shard()
        for (field, instant) in [("gone", 1_000 as Int64), ("going", 1_010)] {
            try shard.run(.request("HSETEX h PXAT \(instant) FIELDS 1 \(field) 1"), at: 1)
        }
        let script = effects(Preconditions(time: 1_000), [try row("h", in: shard)], [.increment("count")])
        try shard.run(.removeExpired(keys: []), at: logTime)
        #expect(try shard.run(script, at: 1_000) == (isApplied ? .value("done") : conflict))
    }

    @Test func scriptConflictsIfTheKeySetChanged() throws {
        let changes: [(mutations: [Mutation], isSame: Bool)] = [
            ([.set("a", "2")], true), ([.set("b", "1")], false), ([.delete("a")], false), ([.delete("a"), .set("b", "1")], false),
            ([.write(RenameKey(key: bytes("a"), destination: bytes("b"), replaces: true))], false), ([.write(Flush())], false),
        ]
        for (mutations, isSame) in changes {
            var shard = try Shard()
            try shard.run(.set("a", "1"))
            var preconditions = Preconditions(time: 0)
            preconditions.keySet = Preconditions.digest(of: try shard.table.answer(.keySet))
            for mutation in mutations { try shard.run(mutation) }
            #expect(try shard.run(effects(preconditions, [], [])) == (isSame ? .value("done") : conflict), "\(mutations)")
        }
    }

    @Test func scriptConflictsIfTheLibrariesChanged() throws {
        var shard = try Shard()
        var preconditions = Preconditions(time: 0)
        preconditions.libraries = Preconditions.digest(of: try shard.table.answer(.libraries))
        #expect(try shard.run(effects(preconditions, [], [])) == .value("done"))
        try shard.run(.changeLibraries(.load([FunctionLibrary(name: [1], source: [2], functions: [])], .append)))
        #expect(try shard.run(effects(preconditions, [], [])) == conflict)
    }

    @Test func scriptConflictAlsoFailsLaterPipelinedCommands() throws {
        var shard = try Shard()
        let stale = ExpectedRow(key: bytes("a"), content: .string([1]), expiresAt: nil)
        #expect(try shard.send(effects(Preconditions(time: 0), [stale], [.append("order", "0")]), sequence: 1) == conflict)
        #expect(try shard.send(.append("order", "2"), sequence: 2, previous: 1) == conflict)
        #expect(try shard.send(effects(Preconditions(time: 0), [], [.append("order", "1")]), sequence: 1) == .value("done"))
        try shard.send(.append("order", "2"), sequence: 2, previous: 1)
        #expect(try shard.value("order") == "12")
    }

    @Test func scriptThatReadAMovedKeyIsRefused() throws {
        let moved = KeyTransfer(.split(to: 1), keys: KeyBounds(lower: bytes("m"), upper: nil), attempt: 1, stage: .handedOver)
        var shard = try Shard(machine: StateMachine(transfers: KeyTransfers([moved])))
        let absent = ExpectedRow(key: bytes("x"), content: nil, expiresAt: nil)
        #expect(try shard.run(effects(Preconditions(time: 0), [absent], [])) == .failed(.keysElsewhere))
    }
}
