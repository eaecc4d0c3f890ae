import DecreeCommands
import DecreeGateway
import DecreeHashing
import DecreeReplica
import DecreeRouting
import DecreeShardState
import NIOCore
import NIOEmbedded
import Testing

/// From feature level 3 on, a pipeline with any mix of commands goes to its shard without waiting for replies.
@Suite struct PipelineOrderTests {
    private let client: TestClient

    init() throws {
        client = try TestClient()
        client.service.answersAtOnce = false
    }

    private var sent: [String] {
        client.service.requests.map { request in
            switch request {
            case .command(.mutation(.procedure(let procedure))): procedure.position.map { "\($0)" } ?? "script"
            case .command(.mutation(.transaction(let transaction))) where transaction.isReadOnly: "\(transaction.commands.count) logged"
            case .command(.mutation): "write"
            case .command(.query(.script)): "tried"
            default: "read"
            }
        }
    }

    @Test(arguments: [
        ("SET a 1;GET a;TTL a;SET a 2;GET a", ["write", "2 logged", "write", "1 logged"]),
        ("SET a 1;MULTI;GET a;EXEC;SET a 2", ["write", "1 logged", "write"]),
        ("EVAL x 1 a;EVAL x 1 a", ["tried", "tried"]), ("SET a 1;LCS a b", ["write", "amongCommands"]),
        ("SET a 1;MULTI;LCS a b;EXEC", ["write", "amongCommands"]),
        ("EVAL x 1 a;EVAL x 1 a;SET a 1;EVAL x 1 a", ["amongCommands", "amongCommands", "write", "amongCommands"]),
        ("EVAL x 1 a;GET a;FCALL f 1 a", ["amongCommands", "1 logged", "amongCommands"]),
        ("SET a 1;PUBLISH c m;SET a 2", ["write", "write"]), ("SET a 1;PUBLISH c m;EVAL x 1 a", ["write"]),
        ("SET a 1;PUBLISH c m;MULTI;SET a 2;PUBLISH c n;EXEC", ["write"]),
        ("GET a;SET a 1", ["read"]), ("SET a 1;DBSIZE", ["write"]), ("SET a 1;PFCOUNT a", ["write", "amongCommands"]),
        ("READONLY;SET a 1;GET a", ["write"]),
    ])
    func pipelineSendsExpectedRequestsBeforeFirstReply(pipeline: String, expected: [String]) throws {
        try client.send(lines(pipeline))
        #expect(sent == expected)
    }

    @Test(arguments: [
        ("MGET a b", "GET a"), ("GET a", "MGET a b"), ("MGET a b", "MULTI;GET a;EXEC"), ("RENAME a b", "MSET a2 1 b2 1"),
        ("DBSIZE", "GET a"), ("KEYS *", "GET a"),
    ])
    func crossShardCommandKeepsItsOrderInPipeline(first: String, second: String) throws {
        (client.service.shardCount, client.service.hasShardForEachLetter) = (2, true)
        try client.send(lines(first))
        try client.send(lines(second))
        #expect(sent.count == 1)
        client.service.answer()
        _ = try client.received()
        #expect(sent.count == 2)
    }

    @Test func singleShardReadsRunConcurrentlyAgainAfterCrossShardRead() throws {
        (client.service.shardCount, client.service.hasShardForEachLetter) = (2, true)
        for line in ["MGET a b", "GET a"] { try client.send(lines(line)) }
        client.service.answer()
        _ = try client.received()
        try client.send(lines("GET a"))
        #expect(sent.count == 3)
    }

    @Test func queuedCrossShardWriteIsSentEvenIfClientDisconnects() throws {
        (client.service.shardCount, client.service.hasShardForEachLetter) = (2, true)
        for _ in 0..<2 { try client.send(lines("MSET a 1 b 1")) }
        client.channel.close(promise: nil)
        client.channel.embeddedEventLoop.run()
        client.service.answer()
        #expect(sent == ["write", "write"])
    }

    @Test func batchedLoggedReadsEachGetTheirOwnReply() throws {
        try client.send(lines("SET a 1") + lines("GET a;STRLEN b", times: 5) + lines("SET a 2;GET a"))
        #expect(sent == ["write", "8 logged", "2 logged", "write", "1 logged"])
        client.service.answerAllBackwards()
        #expect(try client.received() == lines("+OK") + lines("$1;1;:0", times: 5) + lines("+OK;$1;2"))
    }

    @Test func longRunOfReadsWaitsForEarlierWriteAndBypassesLog() throws {
        try client.send(lines("SET a 1") + lines("GET a", times: 9))
        #expect(sent == ["write"])
        client.service.answer()
        #expect(try client.received() == lines("+OK"))
        try client.send(lines("SET a 2"))
        #expect(sent == ["write"] + Array(repeating: "read", count: 9), "a later write waits for them")
    }

    @Test func readWaitsForEarlierLoggedReadAndThenBypassesLog() throws {
        try client.send(lines("SET a 1;GET a"))
        client.service.answer()
        try client.send(lines("GET a"))
        #expect(sent == ["write", "1 logged"])
        client.service.answer()
        _ = try client.received()
        #expect(sent == ["write", "1 logged", "read"])
    }

    @Test func writeWaitsForScriptsBeingTriedAsReads() throws {
        try client.send(lines("EVAL x 1 a"))
        try client.send(lines("EVAL x 1 a;SET a 1"))
        #expect(sent == ["tried", "tried"])
    }

    /// Answers a waiting script with a number, and returns what the client gets.
    @discardableResult private func answer(_ index: Int = 0, with number: Int, isRead: Bool = true) throws -> String {
        client.service.replies = [.outcome(.value((isRead ? [1, 3] : [0]) + ":\(number)\r\n".utf8))]
        client.service.answer(index)
        return try client.received()
    }

    @Test(arguments: [true, false]) func scriptsPipelinedBehindAWritingScriptAreResentThroughLog(isLaterAnsweredFirst: Bool) throws {
        try client.send(lines("EVAL x 1 a", times: 3))
        #expect(try answer(with: 1) == ":1\r\n")
        if isLaterAnsweredFirst { try answer(1, with: 0) }
        client.service.answer()
        if !isLaterAnsweredFirst { try answer(with: 0) }
        #expect(try client.received() == "")
        #expect(sent.dropFirst(3) == ["amongProcedures", "amongProcedures"])
        #expect(try answer(with: 2) + answer(with: 3) == lines(":2;:3"))
    }

    @Test func scriptTriedAsReadIsResentAsWriteEvenIfClientDisconnects() throws {
        try client.send(lines("EVAL x 1 a"))
        client.channel.close(promise: nil)
        client.channel.embeddedEventLoop.run()
        client.service.answer()
        #expect(sent == ["tried", "amongProcedures"])
    }

    private func teachWriter() throws {
        try client.send(lines("EVAL w 1 a"))
        client.service.answer()
        _ = try client.received()
        try answer(with: 1, isRead: false)
    }

    @Test func scriptThatWroteIsTriedAsReadAgainAfterEightReadOnlyRuns() throws {
        try teachWriter()
        for _ in 0..<9 {
            try client.send(lines("EVAL w 1 a"))
            try answer(with: 1)
        }
        #expect(Array(sent.dropFirst(2)) == Array(repeating: "amongProcedures", count: 8) + ["tried"])
    }

    @Test func readOnlyScriptUsesLogOnlyIfPipelinedBehindWritingScript() throws {
        try teachWriter()
        try client.send(lines("EVAL r 1 a"))
        try client.send(lines("EVAL w 1 a;EVAL r 1 a"))
        #expect(sent.dropFirst(2) == ["tried", "amongProcedures", "amongProcedures", "amongProcedures"])
        #expect(try answer(with: 0) + answer(with: 1) + answer(with: 2, isRead: false) == lines(":1;:2"))
        try client.send(lines("EVAL r 1 a"))
        #expect(sent.count == 6)
        try answer(with: 3)
        #expect(sent.last == "tried")
    }

    /// The first read uses up the witness's allowance of reads in the log.
    @Test func readingTransactionOutsideTheLogWaitsForEarlierWrites() throws {
        client.service.isWitness = true
        try client.send(lines("SET a 1;GET a;SET a 2;MULTI;GET a;EXEC"))
        #expect(sent == ["write", "1 logged", "write"])
    }

    @Test func witnessSendsPipelinedReadThroughLog() throws {
        client.service.isWitness = true
        try client.send(lines("SET a 1;GET a"))
        #expect(sent == ["write", "1 logged"])
    }

    @Test(arguments: [("HGET a f", 2), ("TTL a", 2), ("HGETALL a", 2), ("MULTI;HGETALL a;EXEC", 2), ("SRANDMEMBER a -99999", 1)])
    func witnessSendsReadThroughLogUnlessKnownToBeSlow(read: String, expected: Int) throws {
        client.service.isWitness = true
        try client.send(lines("SET b 1;" + read))
        #expect(sent.count == expected)
    }

    @Test(arguments: [(1, 9), (100_000, 1)])
    func witnessPipelinesMoreReadsThroughLogIfRepliesAreSmall(byteCount: Int, expected: Int) throws {
        client.service.isWitness = true
        try client.send(lines("SET a 1;GET a", times: 30))
        #expect(sent == ["write", "1 logged", "write"])
        let value = Outcome.value(Array(repeating: 48, count: byteCount))
        for outcome in [.done, .transaction([value]), .done, value] {
            client.service.replies = [.outcome(outcome)]
            client.service.answer()
            _ = try client.received()
        }
        #expect(sent.count { $0 == "1 logged" } == expected)
    }

    @Test func witnessKeepsReadWithUnknownReplySizeOutOfLog() throws {
        client.service.isWitness = true
        try client.send(lines("GET a", times: 10) + lines("SET a 1;GET a;SET a 1;LRANGE l 0 -1;SET a 1"))
        client.service.answerAllBackwards()
        _ = try client.received()
        #expect(Array(sent.dropFirst(10)) == ["write", "1 logged", "write"])
    }

    @Test func loggedReadsAreLimitedWhileRepliesMayBeLarge() throws {
        client.service.answersAtOnce = true
        try client.send(lines("SET a 1", times: 100))
        client.service.answersAtOnce = false
        try client.send(lines("SET a 1;GET a", times: 100))
        #expect(sent.count { $0 == "1 logged" } == 32)
    }

    @Test func loggedReadWithLostAnswerIsUnavailableNotIndeterminate() throws {
        try client.send(lines("SET a 1;GET a"))
        client.service.answer()
        client.service.replies = [.failed(.indeterminate("lost"))]
        client.service.answer()
        #expect(try client.received().hasPrefix("+OK\r\n-UNAVAILABLE "))
    }

    @Test func inlineReadDoesNotOvertakeEarlierCommand() throws {
        try client.send(lines("GET a"))
        client.service.hasLease = true
        try client.send(lines("GET a"))
        #expect(sent == ["read", "read"])
        client.service.answerAllBackwards()
        _ = try client.received()
        #expect(try client.ask("GET", "a") == "$-1\r\n" && sent.count == 2)
    }
}

func lines(_ text: String, times: Int = 1) -> String {
    String(repeating: text.replacing(";", with: "\r\n") + "\r\n", count: times)
}
