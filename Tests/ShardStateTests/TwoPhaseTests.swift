import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

/// One participant shard, and the outcomes of its deferred commands.
private struct Participant {
    private(set) var table = ReferenceTable()
    private(set) var late: [Outcome] = []
    private(set) var refusedSlots: [UInt64] = []
    private var sequence: UInt64 = 0
    var time: UInt64 = 1000
    var workMax: UInt16 = 10_000
    var rules: EntryRules = .unmarked

    init() throws { try apply(.openSession(timeToLive: 1000)) }

    @discardableResult mutating func apply(_ mutation: Mutation) throws -> Outcome {
        sequence += 1
        let command = SessionCommand(
            session: SessionID(node: 1, random: 1), sequence: sequence, answeredBelow: 0,
            isOrdered: rules >= .level7 && mutation.isFromClient, mutation: mutation, time: time,
            answerBytesMax: 1 << 20, workMax: workMax, rules: rules)
        #expect(try SessionCommand(bytes: command.bytes).mutation == mutation)
        var (late, refused) = (late, refusedSlots)
        defer { (self.late, refusedSlots) = (late, refused) }
        return try table.apply(command, slot: sequence, stamp: 0) { turn, _ in
            if case .finished(_, let outcome) = turn { late.append(outcome) }
            if case .refused(.all, let slot) = turn { refused.append(slot) }
        }
    }

    @discardableResult mutating func send(_ line: String) throws -> Outcome {
        switch try command(line) {
        case .mutation(let mutation): try apply(mutation)
        case .query(let query): table.machine.deferred.lock(query) ? .failed(.locked) : try table.answer(query)
        }
    }

    @discardableResult mutating func prepare(_ number: UInt64, mayWait: Bool = false, _ lines: String...) throws -> Vote {
        let part = Transaction(conditions: [], commands: try lines.map(command))
        return Vote(
            try apply(.twoPhase(.prepare(PrepareRequest(id: id(number), participants: ["a", "b"], mayWait: mayWait, transaction: part)))))
    }

    @discardableResult mutating func commit(_ number: UInt64) throws -> Outcome { try apply(.twoPhase(.commit(id(number), []))) }
}

private func id(_ number: UInt64) -> TransactionID { TransactionID(number: number, coordinator: 7) }

private func command(_ line: String) throws -> Command { try Command(request: line.split(separator: " ").map { Array($0.utf8) }) }

private func value(_ text: String) -> Outcome { .value(Array(text.utf8)) }

@Suite struct TwoPhaseTests {
    @Test func prepareComputesResultsAndCommitAppliesThem() throws {
        var shard = try Participant()
        #expect(try shard.prepare(1, "INCR n", "GET n") == .prepared(slot: 2, outcomes: [.integer(1), value("1")]))
        #expect(try shard.send("GET n") == .failed(.locked))
        #expect(try shard.send("GET other") == .value(nil))
        #expect(try shard.send("INCR n") == .failed(.deferred))
        try shard.commit(1)
        try shard.commit(1)
        #expect(shard.late == [.integer(2)])
        #expect(try shard.send("GET n") == value("2"))
    }

    /// A transaction may do 64 times the work of a step in one go. Earlier feature levels have no such bound.
    private func shardWithList(of count: Int, rules: EntryRules) throws -> Participant {
        var shard = try Participant()
        for _ in 0..<count / 100 { try shard.send("RPUSH list " + Array(repeating: "x", count: 100).joined(separator: " ")) }
        (shard.workMax, shard.rules) = (50, rules)
        return shard
    }

    @Test(arguments: [2000, 4000], [EntryRules.level5, .level7]) func prepareThatCannotRunInStepsHasWorkLimitFromFeatureLevelSeven(
        count: Int, rules: EntryRules
    )
        throws
    {
        var shard = try shardWithList(of: count, rules: rules)
        let isRefused = count > 3200 && rules == .level7
        #expect(try (shard.prepare(1, "SET k 1", "LPOS list none") == .refused(.failed(.tooMuchWork))) == isRefused)
        #expect(try shard.send("GET k") == (isRefused ? .value(nil) : .failed(.locked)))
    }

    @Test(arguments: [2000, 4000]) func deferredLongTransactionHasAWorkLimit(count: Int) throws {
        var shard = try shardWithList(of: count, rules: .level7)
        try shard.prepare(1, "SET k 1")
        let long = Transaction(conditions: [], commands: try ["INCR k", "LPOS list none"].map(command))
        #expect(try shard.apply(.transaction(long)) == .failed(.deferred))
        try shard.commit(1)
        for _ in 0..<3 { try shard.apply(.step(workMax: 50, unlocksFlushes: false)) }
        #expect(shard.late.contains(.failed(.tooMuchWorkAfterWaiting)) == (count > 3200))
        #expect(try shard.send("GET k") == value(count > 3200 ? "1" : "2"))
    }

    @Test func cancelAffectsOnlyCommandsWaitingForLocks() throws {
        var shard = try Participant()
        try shard.prepare(1, "SET k 1")
        try shard.send("APPEND k a")
        try shard.send("APPEND k b")
        shard.workMax = 20
        #expect(try shard.send("SADD long " + (0..<100).map(String.init).joined(separator: " ")) == .failed(.deferred))
        try shard.send("SADD long last")
        try shard.apply(.cancel([3, 5, 6].map { CommandID(session: SessionID(node: 1, random: 1), sequence: $0) }))
        #expect(shard.late == [.failed(.conflict)])
        try shard.commit(1)
        #expect(try shard.send("GET k") == value("1b"))
        #expect(shard.refusedSlots == [3])
    }

    @Test(arguments: [true, false]) func lockedExpiredKeyDoesNotBlockRemovalOfOthers(skipsUsed: Bool) throws {
        var shard = try Participant()
        try shard.send("MSETEX 2 stuck 1 brief 1 PX 100")
        try shard.prepare(1, "INCR stuck")
        try shard.prepare(2, "INCR brief")
        shard.time += 200
        try shard.apply(.removeExpired(keys: ["stuck", "brief"].map { Array($0.utf8) }, skipsUsed: skipsUsed))
        try shard.commit(2)
        // Entries of feature level 3 have to replay as they did.
        #expect(try shard.send("GET brief") == (skipsUsed ? .value(nil) : .failed(.locked)))
    }

    @Test func conflictingPrepareWaitsOnlyIfMayWaitIsSet() throws {
        var shard = try Participant()
        try shard.prepare(1, "SET k 1")
        #expect(try shard.prepare(2, "SET k 2") == .conflict)
        #expect(try shard.prepare(3, mayWait: true, "GET k") == .refused(.failed(.deferred)))
        try shard.apply(.twoPhase(.abort(id(1))))
        #expect(shard.late.map(Vote.init) == [.prepared(slot: 5, outcomes: [.value(nil)])])
    }

    @Test func prepareOvertakesCommandsWaitingForItsLockAndAdvancesTime() throws {
        var shard = try Participant()
        try shard.send("SET k 1 PX 100")
        try shard.apply(.twoPhase(.lock(id(1), ReadWriteSet([Array("k".utf8)], isExclusive: true), milliseconds: 1000)))
        try shard.send("PERSIST k")
        shard.time += 200
        #expect(try shard.prepare(1, "GET k") == .prepared(slot: 5, outcomes: [.value(nil)]))
        try shard.commit(1)
        #expect(shard.late == [.integer(0)])
    }

    @Test func preparedReadOfKeyWithTTLBlocksOtherReaders() throws {
        var shard = try Participant()
        try shard.send("SET brief 1 PX 100")
        try shard.send("SET lasting 1")
        try shard.prepare(1, "GET brief", "GET lasting")
        #expect(try shard.send("GET brief") == .failed(.locked))
        #expect(try shard.send("GET lasting") == value("1"))
    }

    @Test func overdueTransactionFailsOnlyWritesToItsLockedKeys() throws {
        var shard = try Participant()
        try shard.prepare(1, "SET k 1")
        try shard.send("MSET k 2 j 2")
        try shard.send("SET j 3")
        try shard.apply(.twoPhase(.stall(id(1))))
        #expect(shard.late.first == .failed(.undecided))
        #expect(try shard.send("SET k 4") == .failed(.undecided))
        try shard.commit(1)
        #expect(try shard.send("MGET k j") == .values([Array("1".utf8), Array("3".utf8)]))
    }

    @Test func aHandOverWaitsForLocks() throws {
        var shard = try Participant()
        try shard.apply(.transfer(.begin(receiver: 2, KeyBounds(lower: Array("m".utf8), upper: nil))))
        try shard.prepare(1, "SET x 1")
        #expect(try shard.apply(.transfer(.handOver(receiver: 2, attempt: 2))) == .failed(.locked))
        try shard.commit(1)
        #expect(try shard.apply(.transfer(.handOver(receiver: 2, attempt: 2))) != .failed(.locked))
        #expect(try shard.prepare(2, "SET x 2") == .refused(.failed(.keysElsewhere)))
    }

    @Test func handoverRefusesOnlyQueuedRequestsForTheMovedKeys() throws {
        var shard = try Participant()
        try shard.apply(.transfer(.begin(receiver: 2, KeyBounds(lower: Array("m".utf8), upper: nil))))
        try shard.prepare(1, "SET hot 1")
        try shard.prepare(2, mayWait: true, "MSET hot 2 cold 2 x 2")
        try shard.apply(.twoPhase(.lock(id(3), .allKeys(isExclusive: true), milliseconds: 1000)))
        try shard.prepare(4, mayWait: true, "GET hot")
        try shard.send("INCR cold")
        #expect(try shard.apply(.transfer(.handOver(receiver: 2, attempt: 2))) != .failed(.locked))
        #expect(shard.late.map(Vote.init) == [.outdated(floor: 0), .outdated(floor: 0)])
        let request = CommandID(session: SessionID(node: 1, random: 1), sequence: 4)
        #expect(try shard.table.answer(.deferredOutcomes([request])) == .values([Outcome.integer(0).bytes]))
        try shard.apply(.step(workMax: 1000))
        #expect(shard.late.last == .integer(1))
        try shard.commit(1)
        #expect(shard.late.last.map(Vote.init) == .prepared(slot: 10, outcomes: [value("1")]))
    }

    @Test func blockedHandoverDoesNotRefuseQueuedPrepares() throws {
        var shard = try Participant()
        try shard.apply(.transfer(.begin(receiver: 2, KeyBounds(lower: Array("m".utf8), upper: nil))))
        try shard.send("MSET u 1 v 1 w 1 x 1 y 1 z 1")
        shard.workMax = 10
        #expect(try shard.send("DEL u v w x y z") == .failed(.deferred))
        #expect(try shard.prepare(1, mayWait: true, "SET x 2") == .refused(.failed(.deferred)))
        #expect(try shard.apply(.transfer(.handOver(receiver: 2, attempt: 2))) == .failed(.locked))
        #expect(shard.late.isEmpty)
    }

    @Test func longPrepareRunsInStepsAndReturnsResultsAtCommit() throws {
        var shard = try Participant()
        try shard.send("MSET a 1 b 1 c 1 d 1 e 1 f 1")
        shard.workMax = 10
        #expect(try shard.prepare(1, "DEL a b c d e f") == .prepared(slot: 3, outcomes: nil))
        #expect(try shard.commit(1) == .failed(.deferred))
        for _ in 0..<20 { try shard.apply(.step(workMax: 10)) }
        #expect(shard.late == [.transaction([.integer(6)])])
    }

    @Test func readDetectsKeyCreatedAndDeletedSincePreviousRead() throws {
        var (shard, read) = (try Participant(), ParticipantRead())
        read.keys = [Array("k".utf8)]
        read.since = ParticipantAnswer(try shard.table.answer(.part(read)), to: read)?.readPoint
        #expect(ParticipantAnswer(try shard.table.answer(.part(read)), to: read)?.stamps == [0])
        try shard.send("SET k 1")
        try shard.send("DEL k")
        #expect(ParticipantAnswer(try shard.table.answer(try Query(bytes: Query.part(read).bytes)), to: read)?.stamps == [nil])
    }

    @Test(arguments: [(1, 9, 5, true), (1, 3, 3, false), (50_000, 9, 2, false)])
    func elementPageEndsAtItsCountOrByteLimit(length: Int, countMax: Int, count: Int, isWhole: Bool) throws {
        var (shard, read) = (try Participant(), ParticipantRead())
        for _ in 0..<5 { try shard.send("RPUSH k " + String(repeating: "x", count: length)) }
        let list = try #require(try shard.table.rows.collection(of: Array("k".utf8)))
        read.pages = [ElementPage(collection: list.id, range: .all, countMax: countMax)]
        let answer = try #require(ParticipantAnswer(try shard.table.answer(try Query(bytes: Query.part(read).bytes)), to: read))
        let page = try #require(ElementPage.parts(of: answer.pages[0]))
        let first = try shard.table.answer(.elements(of: list.id, .all, limit: count))
        #expect(page.values == first && page.isWhole == isWhole)
    }

    @Test func transactionRecordsRoundTripThroughTheirEncoding() throws {
        var shard = try Participant()
        try shard.prepare(1, "SET k 1", "GET j")
        try shard.prepare(2, "SET i 1")
        try shard.commit(2)
        let parts = shard.table.machine.deferred.parts
        #expect(TransactionParts(try parts.all.map { try TransactionPart(bytes: $0.bytes) }) == parts)
    }
}
