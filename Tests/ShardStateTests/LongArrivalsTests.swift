import DecreeCommandFixtures
import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// A shard with two lists: `long` is too long to search in one entry, and `medium` fits only within an entry's full work limit.
private struct ShardWithLists {
    private(set) var table = ReferenceTable()
    private var slot: UInt64 = 0
    var stamp: UInt64 = 1000

    init() throws {
        try apply(.openSession(timeToLive: 100_000))
        for (key, hundreds) in [("long", 300), ("medium", 10)] {
            for _ in 0..<hundreds { try apply(.request("RPUSH \(key) " + Array(repeating: "x", count: 100).joined(separator: " "))) }
        }
    }

    @discardableResult mutating func apply(_ mutation: Mutation, rules: EntryRules = .newest) throws -> Outcome {
        slot += 1
        let command = SessionCommand(
            session: SessionID(node: 1, random: 1), sequence: slot, answeredBelow: slot, isOrdered: true, mutation: mutation, time: stamp,
            answerBytesMax: 1 << 20, workMax: 24_000, rules: rules)
        return try table.apply(command, slot: slot, stamp: stamp) { _, _ in }
    }

    mutating func isRefused(searching key: String) throws -> Bool {
        let parts: [Command] = [.mutation(try .request("INCR n")), .query(try .request("LPOS \(key) none"))]
        return try apply(.transaction(Transaction(conditions: [], commands: parts))) == .failed(.takesLong)
    }
}

@Suite struct LongArrivalsTests {
    @Test func burstOfLongCommandsLowersTheWorkLimit() throws {
        var shard = try ShardWithLists()
        for _ in 0..<3 {
            #expect(try !shard.isRefused(searching: "medium"))
            #expect(try shard.isRefused(searching: "long"))
        }
        #expect(try shard.isRefused(searching: "medium"))
        #expect(try !shard.isRefused(searching: "absent"))
        #expect(try shard.apply(.request("RPUSH new " + Array(repeating: "x", count: 500).joined(separator: " "))) == .integer(500))
    }

    @Test func commandWithManyKeysIsSplitIntoSteps() throws {
        var shard = try ShardWithLists()
        let outcome = try shard.apply(.request("SUNIONSTORE target ?", (0..<30_000).map { Array("k\($0)".utf8) }))
        withKnownIssue("A command with a million arguments holds up its shard") { #expect(outcome == .failed(.deferred)) }
    }

    /// Otherwise the refusals that the lower limit causes would keep it low for ever.
    @Test(arguments: [1250, 999] as [UInt64]) func loweredWorkLimitExpires(stamp: UInt64) throws {
        var shard = try ShardWithLists()
        for _ in 0..<3 { #expect(try shard.isRefused(searching: "long")) }
        shard.stamp = 1249
        #expect(try shard.isRefused(searching: "medium"))
        shard.stamp = stamp
        #expect(try !shard.isRefused(searching: "medium"))
        #expect(shard.table.machine.deferred.checksums.isEmpty)
    }

    @Test func longCommandBurstStateSurvivesARestart() throws {
        var shard = try ShardWithLists()
        for _ in 0..<3 { #expect(try shard.isRefused(searching: "long")) }
        var written: [UInt64: UInt64] = [:]
        let records = shard.table.machine.deferred.takeChanges(since: &written).map { ($0.id, $0.bytes ?? []) }
        #expect(records.count == 1)
        #expect(try DeferredCommands(records: Dictionary(uniqueKeysWithValues: records)) == shard.table.machine.deferred)
    }

    /// A replica of release 0.6.0 would not know the record.
    @Test func longCommandsAtOldFeatureLevelsDoNotCountTowardABurst() throws {
        var shard = try ShardWithLists()
        #expect(try shard.apply(.request("LREM long 0 none"), rules: .level5) == .failed(.deferred))
        #expect(shard.table.machine.deferred.checksums.count == 2)
    }
}
