import DecreeCommandFixtures
import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

private let session = SessionID(node: 1, random: 1)
private let transaction = TransactionID(number: 1, coordinator: 7)

private struct SharingShard {
    private(set) var table = ReferenceTable()
    private(set) var late: [Outcome] = []
    private(set) var refusals: [RefusedCommands] = []
    private(set) var written: [Mutation] = []
    private(set) var slot: UInt64 = 0
    var time: UInt64 = 1000
    var workMax: UInt16 = 10_000

    init() throws { try apply(.openSession(timeToLive: 1000)) }

    @discardableResult mutating func apply(_ mutation: Mutation, sequence: UInt64? = nil, isOrdered: Bool = false) throws -> Outcome {
        slot += 1
        let command = SessionCommand(
            session: session, sequence: sequence ?? slot, answeredBelow: 0, isOrdered: isOrdered, mutation: mutation, time: time,
            answerBytesMax: 1 << 20,
            workMax: workMax, rules: .newest)
        var events: [ApplyEvent] = []
        let outcome = try table.apply(try SessionCommand(bytes: command.bytes), slot: slot, stamp: 0) { event, _ in events.append(event) }
        for case .finished(_, let outcome) in events { late.append(outcome) }
        for case .refused(let refusal, _) in events { refusals.append(refusal) }
        for case .wrote(let write, _, true, _) in events { written.append(write) }
        return outcome
    }

    mutating func lock(_ line: String) throws {
        let part = Transaction(conditions: [], commands: [.mutation(try .request(line))])
        try apply(.twoPhase(.prepare(PrepareRequest(id: transaction, participants: ["a", "b"], mayWait: false, transaction: part))))
    }

    func read(_ line: String) throws -> Outcome {
        try table.machine.deferred.lock(.request(line)) ? .failed(.locked) : table.answer(.request(line))
    }
}

@Suite struct SharedWritesTests {
    private let one = Outcome.value([UInt8(ascii: "1")])

    @Test func sharedWritesBehaveAsIfAppliedSeparately() throws {
        var (together, apart) = (try SharingShard(), try SharingShard())
        let alone = try Mutation.shortWrites.map { try apart.apply(.request($0)) }
        #expect(try together.apply(.shared(Mutation.shortWrites)) == .transaction(alone))
        #expect(try together.written == Mutation.shortWrites.map { try .request($0) })
        for read in ["MGET s t n", "PTTL t", "PTTL l", "HGETALL h", "LRANGE l 0 -1", "SMEMBERS e", "ZRANGE z 0 -1", "XRANGE x - +"] {
            #expect(try together.read(read) == apart.read(read), "\(read)")
        }
    }

    @Test func aRepeatedSharedEntryChangesNothing() throws {
        var shard = try SharingShard()
        let first = try shard.apply(.shared(["INCR a", "INCR b"]))
        #expect(try shard.apply(.shared(["INCR a", "INCR b"]), sequence: 2) == first)
        #expect(try shard.read("GET b") == one)
    }

    @Test(arguments: ["EXPIRE", "PERSIST"]) func ttlChangesOfLongStringsAreAppliedInSteps(name: String) throws {
        var shard = try SharingShard()
        let keys = ["a", "b", "c"]
        for key in keys { try shard.apply(.request("SET \(key) \(String(repeating: "x", count: 200_000)) EX 5")) }
        try shard.apply(.request("HSET h f v"))
        shard.workMax = 20
        let changes = keys.map { "\(name) \($0)" + (name == "EXPIRE" ? " 9" : "") }
        #expect(try shard.apply(.shared(changes + ["DEL c", "INCR n", "EXPIRE n 9", "EXPIRE h 9"])) == .failed(.deferred))
        #expect(
            try ["a", "b", "n", "h"].map { try shard.read("EXISTS \($0)") } == [.integer(1), .failed(.locked), .integer(1), .integer(1)])
        try shard.apply(.step(workMax: 20, unlocksFlushes: true))
        #expect(try shard.read("EXISTS b") == .integer(1))
        #expect(try shard.read("EXISTS c") == .failed(.locked))
        try shard.apply(.step(workMax: 20, unlocksFlushes: true))
        #expect(shard.late == [.transaction(Array(repeating: .integer(1), count: 7))])
    }

    @Test(arguments: ["EXPIRE # 9", "SETBIT # 5 1"], [false, true]) func changesOfManyLongStringsAreAppliedInSteps(
        line: String, haveWaited: Bool
    )
        throws
    {
        var shard = try SharingShard()
        let keys = (0..<12).map { "k\($0)" }
        for key in keys { try shard.apply(.request("SETRANGE \(key) 1000000 x")) }
        shard.workMax = 400
        let writes = try keys.map { try Mutation.request(line.replacing("#", with: $0)) }
        if haveWaited {
            try shard.lock("DEL " + keys.joined(separator: " "))
            for write in writes { try shard.apply(write, isOrdered: true) }
            try shard.apply(.twoPhase(.abort(transaction)))
        } else {
            let effects = Transaction(conditions: [], commands: writes.map { .mutation($0) }, reply: [0])
            #expect(try shard.apply(.transaction(effects)) == .failed(.deferred))
        }
        #expect(shard.written.count < 9)
        for _ in 0..<12 { try shard.apply(.step(workMax: 400, unlocksFlushes: true)) }
        #expect(shard.written == writes)
    }

    @Test func manySmallEditsOfALongStringRunInOneStep() throws {
        var shard = try SharingShard()
        try shard.apply(.request("SETRANGE k 16000000 x"))
        let writes = try (0..<100).map { Command.mutation(try .request("SETBIT k \($0) 1")) }
        #expect(try shard.apply(.transaction(Transaction(conditions: [], commands: writes))) != .failed(.deferred))
    }

    /// Its node sends the whole entry again, so none of its writes may have happened.
    @Test func writeBatchRefusedByFullWaitQueueChangesNothing() throws {
        var shard = try SharingShard()
        try shard.lock("SET k 10")
        let long = Mutation.write(SetString(key: Array("k".utf8), value: Bytes(repeating: 0, count: 16 << 20)))
        for _ in 0..<16 { try shard.apply(long) }
        let sequence = shard.slot + 1
        #expect(try shard.apply(.shared(["INCR a", "DEL k"])) == .failed(.outOfOrder))
        #expect(try shard.read("GET a") == .value(nil))
        #expect(try shard.apply(.shared(["INCR b", "INCR b"])) == .transaction([.integer(1), .integer(2)]))
        #expect(try shard.apply(.shared(["INCR a", "DEL k"]), sequence: sequence) == .failed(.outOfOrder))
    }

    @Test func aLockedKeyHoldsUpOnlyItsOwnWrites() throws {
        var shard = try SharingShard()
        try shard.lock("SET k 10")
        #expect(try shard.apply(.shared(["INCR a", "INCR k", "INCR b", "INCR k"])) == .failed(.deferred))
        #expect(try shard.read("GET a") == one)
        #expect(try shard.apply(.request("INCR b")) == .integer(2))
        try shard.apply(.twoPhase(.commit(transaction, [])))
        #expect(shard.late == [.transaction([1, 11, 1, 12].map(Outcome.integer))])
    }

    @Test(arguments: [CommandFailure.conflict, .undecided]) func refusalDoesNotAffectWritesAlreadyApplied(failure: CommandFailure) throws {
        var shard = try SharingShard()
        try shard.lock("SET k 10")
        try shard.apply(.shared(["INCR a", "INCR k", "INCR a"]))
        try shard.apply(failure == .conflict ? .cancel([CommandID(session: session, sequence: 3)]) : .twoPhase(.stall(transaction)))
        #expect(shard.late == [.transaction([.integer(1), .failed(failure), .integer(2)])])
        #expect(shard.refusals == [.commands([1])])
    }

    @Test(arguments: [Outcome.integer(11), .failed(.undecided), .failed(.conflict)])
    func eachKeyOfAnEntryWaitsOnlyForItsOwnLock(outcome: Outcome) throws {
        var shard = try SharingShard()
        try shard.lock("SET k 10")
        shard.workMax = 20
        try shard.apply(.request("SADD long " + (0..<100).map(String.init).joined(separator: " ")))
        try shard.apply(.shared(["SADD long last", "INCR k"]))
        if outcome == .failed(.undecided) { try shard.apply(.twoPhase(.stall(transaction))) }
        if outcome == .failed(.conflict) { try shard.apply(.cancel([CommandID(session: session, sequence: 4)])) }
        try shard.apply(.twoPhase(.commit(transaction, [])))
        #expect(try shard.read("GET k") == .value(Array((outcome == .integer(11) ? "11" : "10").utf8)))
        #expect(try shard.read("SCARD long") == .failed(.locked))
        try shard.apply(.step(workMax: .max))
        #expect(shard.late.last == .transaction([.integer(1), outcome]))
    }

    @Test func undecidedKeyFailsOnlyItsOwnWriteImmediately() throws {
        var shard = try SharingShard()
        try shard.lock("SET k 10")
        try shard.apply(.twoPhase(.stall(transaction)))
        #expect(try shard.apply(.shared(["INCR k", "INCR a"])) == .transaction([.failed(.undecided), .integer(1)]))
    }

    @Test func keyOfAnotherShardFailsOnlyItsOwnWrite() throws {
        var shard = try SharingShard()
        try shard.apply(.transfer(.claim(KeyBounds(lower: [], upper: Array("m".utf8)), isAwaited: false)))
        #expect(try shard.apply(.shared(["INCR z", "INCR a"])) == .transaction([.failed(.keysElsewhere), .integer(1)]))
    }

    @Test func manyExpiredFieldsAreRemovedInStepsThatLockOnlyTheirHash() throws {
        var shard = try SharingShard()
        try shard.apply(.request("HSETEX h PX 5 FIELDS 100 " + (0..<100).map { "\($0) v" }.joined(separator: " ")))
        try shard.apply(.request("HSET h stays v"))
        shard.time += 10
        shard.workMax = 200
        #expect(try shard.apply(.shared(["HSET h new v", "INCR a", "DEL h"])) == .failed(.deferred))
        for _ in 0..<1000 where shard.table.machine.deferred.needsStep {
            // A replica that restarts now has to lock the same keys.
            var written: [UInt64: UInt64] = [:]
            let records = shard.table.machine.deferred.takeChanges(since: &written).map { ($0.id, $0.bytes ?? []) }
            let reopened = try DeferredCommands(records: Dictionary(uniqueKeysWithValues: records))
            #expect(["h", "a"].map { reopened.isUsing(Array($0.utf8)) } == [true, false])
            try shard.apply(.step(workMax: 200))
        }
        #expect(shard.slot > 6)
        #expect(shard.late == [.transaction([1, 1, 1].map(Outcome.integer))])
        #expect(try shard.read("EXISTS h") == .integer(0))
    }

    @Test func watchDetectsSetAndDeleteWithinOneLogEntry() throws {
        var shard = try SharingShard()
        let keys = [Array("k".utf8)]
        let versions = try shard.apply(.watchAbsent(keys: keys))
        try shard.apply(.shared(["SET k 1", "DEL k"]))
        #expect(try shard.table.answer(.modifiedSlots(keys: keys)) != versions)
    }

    @Test(arguments: ["DEL a b", "SET a 1 GET", "LTRIM l 0 1", "XADD x MAXLEN 1 * f v", "LPOP l", "RENAME a b"])
    func writeBatchWithPotentiallyLongCommandIsRejected(line: String) {
        let command = SessionCommand(session: session, sequence: 1, answeredBelow: 0, mutation: .shared(["INCR a", line]))
        #expect(!SessionCommand.isReadable(command.bytes, atLevel: 6))
    }
}
