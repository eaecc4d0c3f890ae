import DecreeCommandFixtures
import DecreeCommands
import DecreeRows
import DecreeShardState
import Testing

private let session = SessionID(node: 1, random: 1)
private let transaction = TransactionID(number: 1, coordinator: 7)

/// A shard with one client's pipeline, and a transaction across shards that has locked the key `k`.
private struct PipelinedShard {
    private(set) var table = ReferenceTable()
    /// The sequence numbers and outcomes of the deferred commands, in the order in which they finished.
    private(set) var late: [(sequence: UInt64, outcome: Outcome)] = []
    private var slot: UInt64 = 0
    private(set) var pipeline: [CommandID] = []
    var time: UInt64 = 1000
    var workMax: UInt16 = 10_000

    init() throws {
        try apply(.openSession(timeToLive: 1000))
        try apply(.twoPhase(.lock(transaction, ReadWriteSet([Array("k".utf8)], isExclusive: true), milliseconds: 1000)))
    }

    @discardableResult mutating func apply(_ mutation: Mutation, isOrdered: Bool = false, after previous: UInt64 = 0) throws -> Outcome {
        slot += 1
        let command = SessionCommand(
            session: session, sequence: slot, answeredBelow: 0, previous: previous, isOrdered: isOrdered, mutation: mutation, time: time,
            answerBytesMax: 1 << 20, workMax: workMax, rules: .newest)
        var events: [ApplyEvent] = []
        let outcome = try table.apply(try SessionCommand(bytes: command.bytes), slot: slot, stamp: 0) { event, _ in events.append(event) }
        for case .finished(let id, let outcome) in events { late.append((id.sequence, outcome)) }
        return outcome
    }

    /// Sends the next command of the pipeline.
    @discardableResult mutating func send(_ mutation: Mutation) throws -> Outcome {
        defer { pipeline.append(CommandID(session: session, sequence: slot)) }
        return try apply(mutation, isOrdered: true, after: pipeline.last?.sequence ?? 0)
    }

    @discardableResult mutating func prepare(_ lines: String...) throws -> Outcome {
        let part = Transaction(conditions: [], commands: try lines.map { .mutation(try .request($0)) })
        return try apply(.twoPhase(.prepare(PrepareRequest(id: transaction, participants: ["a", "b"], mayWait: false, transaction: part))))
    }

    func read(_ line: String) throws -> Outcome {
        try table.machine.deferred.lock(.request(line)) ? .failed(.locked) : table.answer(.request(line))
    }
}

@Suite struct LockOrderTests {
    private let deferred = Outcome.failed(.deferred)

    @Test func pipelinedCommandsDoNotOvertakeOneThatWaitsForALock() throws {
        var shard = try PipelinedShard()
        #expect(try shard.send(.request("INCR before")) == .integer(1))
        for next in [try .request("INCR k"), try .request("INCR a"), Mutation.shared(["INCR b", "INCR c"]), try .request("INCR d")] {
            #expect(try shard.send(next) == deferred)
        }
        #expect(try shard.apply(.request("INCR other"), isOrdered: true) == .integer(1))
        try shard.apply(.twoPhase(.abort(transaction)))
        #expect(shard.late.map(\.sequence) == shard.pipeline.dropFirst().map(\.sequence))
    }

    @Test func wholeWriteBatchWaitsIfOneKeyIsLocked() throws {
        var shard = try PipelinedShard()
        #expect(try shard.send(.shared(["INCR k", "INCR a"])) == deferred)
        try shard.apply(.step(workMax: .max))
        #expect(try shard.table.answer(.request("GET a")) == .value(nil))
        #expect(!shard.table.machine.deferred.needsStep)
        try shard.apply(.twoPhase(.abort(transaction)))
        #expect(shard.late.map(\.outcome) == [.transaction([.integer(1), .integer(1)])])
    }

    @Test func pipelineOrderHoldsBehindAnotherClientsWaitingCommand() throws {
        var shard = try PipelinedShard()
        try shard.apply(.request("MSET k 1 j 1"))
        try shard.send(.request("INCR j"))
        #expect(try shard.send(.request("INCR a")) == deferred)
    }

    @Test func pipelinedWriteOvertakesOneQueuedBehindLongCommand() throws {
        var shard = try PipelinedShard()
        shard.workMax = 20
        try shard.apply(.request("SADD long " + (0..<100).map(String.init).joined(separator: " ")))
        #expect(try shard.send(.request("SADD long last")) == deferred)
        #expect(try shard.send(.request("INCR a")) == .integer(1))
    }

    @Test func transactionOvertakesThePipelineThatWaitsForIt() throws {
        var shard = try PipelinedShard()
        try shard.send(.request("INCR k"))
        try shard.send(.request("INCR a"))
        try shard.prepare("SET k 10", "SET a 20")
        try shard.apply(.twoPhase(.commit(transaction, [])))
        #expect(shard.late.map(\.outcome) == [.integer(11), .integer(21)])
    }

    @Test func pipelineResumesOnceBlockingTransactionIsOverdue() throws {
        var shard = try PipelinedShard()
        try shard.prepare("SET k 10")
        try shard.send(.shared(["INCR k", "INCR a"]))
        try shard.send(.request("INCR b"))
        try shard.apply(.twoPhase(.stall(transaction)))
        try shard.apply(.step(workMax: .max))
        #expect(Set(shard.late.map(\.outcome)) == [.transaction([.failed(.undecided), .integer(1)]), .integer(1)])
    }

    @Test func keyCountIsCorrectAfterAFlushDeferredDuringHandover() throws {
        var shard = try PipelinedShard()
        for number in 1...600 { try shard.apply(.request("SET m\(number) moves")) }
        try shard.apply(.transfer(.begin(receiver: 2, KeyBounds(lower: bytes("m"), upper: nil))))
        let attempt = shard.table.appliedUpTo
        try shard.send(.request("INCR k"))
        try shard.apply(.transfer(.handOver(receiver: 2, attempt: attempt)))
        #expect(try shard.send(.write(Flush())) == deferred)
        try shard.apply(.transfer(.remove(receiver: 2, after: 0, sizes: [600] + Array(repeating: 0, count: 3 * Database.count - 1))))
        try shard.apply(.twoPhase(.abort(transaction)))
        try shard.apply(.request("SET a stays"))
        #expect(try shard.table.answer(.count) == .integer(1))
    }

    @Test func commandCannotBeCancelledWhileItsPredecessorIsPending() throws {
        var shard = try PipelinedShard()
        try shard.send(.request("INCR k"))
        try shard.send(.request("INCR a"))
        try shard.apply(.cancel([shard.pipeline[1]]))
        #expect(try shard.send(.request("INCR b")) == deferred)
        try shard.apply(.cancel(shard.pipeline))
        #expect(shard.late.map(\.outcome) == Array(repeating: .failed(.conflict), count: 3))
    }

    @Test func aReplicaThatRestartsKnowsWhichCommandsWaitForLocks() throws {
        var shard = try PipelinedShard()
        try shard.send(.request("INCR k"))
        try shard.send(.request("INCR a"))
        var written: [UInt64: UInt64] = [:]
        let former = shard.table.machine.deferred
        let records = Dictionary(uniqueKeysWithValues: former.takeChanges(since: &written).map { ($0.id, $0.bytes ?? []) })
        #expect(try DeferredCommands(records: records).with(parts: former.parts).waitsForLocks(shard.pipeline[1]))
    }

    @Test func writesThatRemoveExpiredFieldsAreNotCancelled() throws {
        var shard = try PipelinedShard()
        try shard.apply(.request("HSETEX h PX 5 FIELDS 100 " + (0..<100).map { "\($0) v" }.joined(separator: " ")))
        try shard.apply(.request("HSET h stays v"))
        shard.time += 10
        shard.workMax = 200
        #expect(try shard.send(.shared(["HINCRBY h n 1", "HINCRBY h n 1"])) == deferred)
        #expect(try shard.apply(.request("HINCRBY h n 1")) == deferred)
        try shard.apply(.cancel(shard.table.machine.deferred.waitingWrites))
        for _ in 0..<1000 where shard.table.machine.deferred.needsStep { try shard.apply(.step(workMax: 200)) }
        #expect(shard.late.map(\.outcome) == [.transaction([.integer(1), .integer(2)]), .integer(3)])
    }

    @Test func orderedCommandRoundTrips() throws {
        let command = SessionCommand(
            session: session, sequence: 2, answeredBelow: 0, previous: 1, isOrdered: true, mutation: try .request("INCR a"))
        #expect(try SessionCommand(bytes: command.bytes) == command)
    }
}
