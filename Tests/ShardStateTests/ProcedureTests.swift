import DecreeRESP
import DecreeCommands
import DecreeHashing
import DecreeRows
import DecreeShardState
import Testing

/// Tests the log entries that a script produces.
@Suite struct ProcedureTests {
    private func effects(_ expected: [ExpectedRow], _ mutations: Mutation...) -> Mutation {
        .transaction(
            Transaction(conditions: [], expected: expected, commands: mutations.map { .mutation($0) }, reply: bytes("the reply")))
    }

    @Test func applyingScriptEffectsReturnsScriptsReply() throws {
        var shard = try Shard()
        #expect(try shard.run(effects([], .set("a", "1"), .increment("a"))) == .value("the reply"))
        #expect(try shard.value("a") == "2")
    }

    @Test func scriptHasNoEffectIfARowItReadChanged() throws {
        var shard = try Shard()
        let long = String(repeating: "x", count: 1000)
        try shard.run(.set("short", "1"))
        try shard.run(.set("long", long))
        func expect(_ key: String, _ value: String?, expiresAt: UInt64? = nil) -> ExpectedRow {
            ExpectedRow(key: bytes(key), content: value.map { .string(bytes($0)) }, expiresAt: expiresAt)
        }
        let right = [expect("short", "1"), expect("long", long), expect("absent", nil)]
        #expect(try shard.run(effects(right, .increment("count"))) == .value("the reply"))
        let wrong = [
            expect("short", "2"), expect("short", nil), expect("short", "1", expiresAt: 5), expect("long", long + "x"),
            expect("long", "y" + long.dropFirst()), expect("absent", ""),
        ]
        for row in wrong {
            #expect(try shard.run(effects(right + [row], .increment("count"))) == .transaction(nil), "\(row)")
        }
        #expect(try shard.value("count") == "1")
    }

    @Test(arguments: [nil, Procedure.PipelineContext.amongProcedures, .amongCommands])
    func procedureRoundTripsThroughItsEncoding(position: Procedure.PipelineContext?) throws {
        let sources = [Procedure.Source(hash: bytes("hash"), text: bytes("text"))]
        var procedure = Procedure(
            requests: [CopiedArguments(["EVALSHA_RO", "hash", "0"].map(bytes))], sources: sources, keys: [], position: position)
        if position == nil { procedure.sources = [] }
        if position == .amongProcedures { procedure.notes = [.run, .calls] } else if position != nil { procedure.tracker = 77 }
        var short = procedure
        short.dropScriptTexts()
        for sent in [procedure, short] {
            #expect(try Query(bytes: Query.script(ScriptRead(sent)).bytes) == .script(ScriptRead(sent)))
            let command = SessionCommand(session: .none, sequence: 1, answeredBelow: 1, mutation: .procedure(sent))
            #expect(try SessionCommand(bytes: command.bytes) == command)
        }
    }

    @Test func shortValueNeverEqualsALongValuesHash() {
        let long = [UInt8](repeating: 7, count: 65)
        let hash = SHA1.hash(long) + withUnsafeBytes(of: UInt64(65).littleEndian) { Array($0) }
        #expect(
            ExpectedRow(key: [], content: .string(long), expiresAt: nil)
                != ExpectedRow(key: [], content: .string(hash + [1]), expiresAt: nil))
        #expect(
            ExpectedRow(key: [], content: .string(long), expiresAt: nil) != ExpectedRow(key: [], content: .string(hash), expiresAt: nil))
    }

    @Test func relativeTTLsAreAnchoredToAbsoluteTimes() {
        let set = Mutation.write(SetString(key: [1], value: [2], timeToLive: .milliseconds(50)))
        let fixed = Mutation.write(SetString(key: [1], value: [2], timeToLive: .until(1050)))
        #expect(set.withAbsoluteExpiry(at: 1000) == fixed)
        #expect(fixed.withAbsoluteExpiry(at: 2000) == fixed)
        #expect(
            Mutation.write(Expire(key: [1], .milliseconds(.max), condition: .ifHasTTL)).withAbsoluteExpiry(at: 1000)
                == .write(Expire(key: [1], .until(.max), condition: .ifHasTTL)))
        #expect(Mutation.getAndExpire(key: [1], .milliseconds(-5)).withAbsoluteExpiry(at: 1000) == .getAndExpire(key: [1], .until(995)))
    }

    /// The leader replaces a procedure with its effects. If it ever failed to, all replicas would still behave the same.
    @Test func unexecutedProcedureInLogIsANoOp() throws {
        var shard = try Shard()
        let procedure = Procedure(requests: [CopiedArguments([bytes("SET"), bytes("a"), bytes("1")])], keys: [bytes("a")])
        #expect(try shard.run(.procedure(procedure)) == .transaction(nil))
        #expect(try shard.value("a") == nil)
    }
}

extension Mutation {
    fileprivate func withAbsoluteExpiry(at time: UInt64) -> Mutation? {
        if case .write(let write) = self { .write(write.operation.withAbsoluteExpiry(at: time)) } else { nil }
    }
}
