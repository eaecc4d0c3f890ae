import DecreeCommands
import DecreeGateway
import DecreeReplica
import NIOCore
import NIOEmbedded
import Testing

/// Inline reads without a lease, whose replies wait for a round.
@Suite struct HeldReplyTests {
    private let client: TestClient
    private let first = ReadConfirmation()
    private let second = ReadConfirmation()

    init() throws {
        client = try TestClient()
        _ = (try client.ask("SET", "a", "1"), try client.ask("HSET", "h", "f", "v"))
        client.service.round = first
    }

    private var sentCount: Int { client.service.requests.count - 2 }

    private func ask(_ lines: String) throws -> String {
        try client.send(lines.split(separator: ";").map { $0 + "\r\n" }.joined())
        return try client.received().replacing("\r\n", with: " ")
    }

    private func settle(_ round: ReadConfirmation, isConfirmed: Bool) throws -> String {
        round.settle(isConfirmed: isConfirmed)
        return try client.received().replacing("\r\n", with: " ")
    }

    private func writeElsewhere(_ value: String) throws { _ = try TestClient(beside: client).ask("SET", "a", value) }

    @Test func valuesNullsAndErrorsLeaveOnlyAfterTheirOwnRound() throws {
        #expect(try ask("GET a;GET b;HGET h f") == "")
        client.service.round = second
        #expect(try ask("LLEN a") == "")
        #expect(try settle(first, isConfirmed: true) == "$1 1 $-1 $1 v ")
        #expect(try settle(second, isConfirmed: true).hasPrefix("-WRONGTYPE"))
        #expect(sentCount == 0)
    }

    @Test func replyUnderALeaseDoesNotOvertakeAHeldOne() throws {
        _ = try ask("GET a")
        (client.service.round, client.service.hasLease) = (nil, true)
        #expect(try ask("HGET h f") == "")
        #expect(try settle(first, isConfirmed: true) == "$1 1 $1 v ")
    }

    @Test func failedRoundRepeatsItsReadsAndAllLaterOnesInOrder() throws {
        _ = try ask("GET a;HGET h f")
        client.service.round = second
        _ = try ask("GET a")
        try writeElsewhere("2")
        client.service.answersAtOnce = false
        #expect(try settle(second, isConfirmed: true) + settle(first, isConfirmed: false) == "")
        client.service.answerAllBackwards()
        #expect(try ask("") == "$1 2 $1 v $1 2 ")
        client.service.answersAtOnce = true
        #expect(try client.ask("INFO", "commandstats").contains("cmdstat_get:calls=2,"))
    }

    @Test(arguments: [true, false]) func writeWaitsForTheReadsBeforeIt(isConfirmed: Bool) throws {
        #expect(try ask("GET a;SET a 2") == "" && sentCount == 0)
        #expect(try settle(first, isConfirmed: isConfirmed) == "$1 1 +OK ")
    }

    @Test func otherRequestsDoNotWaitForTheRound() throws {
        client.service.answersAtOnce = false
        _ = try ask("GET b;SELECT 1;GET a;HELLO 3;GET b")
        #expect(client.service.waitingCount == 3)
        client.service.answerAllBackwards()
        let replies = try ask("")
        #expect(replies.hasPrefix("$-1 +OK $-1 %") && replies.hasSuffix(" _ "))
    }

    @Test(arguments: [true, false]) func repeatedReadsPassAdmissionControl(hasRoundFailed: Bool) throws {
        var limits = GatewayLimits()
        limits.workUnitsPerShardMax = 100
        let client = try TestClient(limits: limits)
        (client.service.round, client.service.answersAtOnce) = (first, false)
        try client.send(String(repeating: "GET b\r\n", count: 500))
        #expect(try client.received() == "" && client.service.lentCount == 500)
        if hasRoundFailed { first.settle(isConfirmed: false) }
        try client.send("PING\r\n")
        var replies = try client.received()
        for _ in 0..<20 {
            #expect(client.service.waitingCount <= 100)
            client.service.answerAllBackwards()
            replies += try client.received()
        }
        #expect(replies == String(repeating: "$-1\r\n", count: 500) + "+PONG\r\n")
    }

    @Test(arguments: [false, true]) func heldReadFailsAtTheRequestTimeout(hasRoundFailed: Bool) throws {
        let loop = client.channel.embeddedEventLoop
        client.service.answersAtOnce = false
        _ = try ask("GET a")
        loop.advanceTime(by: .milliseconds(600))
        client.service.round = second
        _ = try ask("HGET h f")
        if hasRoundFailed { first.settle(isConfirmed: false) }
        loop.advanceTime(by: .milliseconds(3399))
        #expect(try ask("") == "")
        loop.advanceTime(by: .milliseconds(1))
        #expect(try ask("") == "-UNAVAILABLE no leader of the key's shard answered within 4000 ms ")
        client.service.answerAllBackwards()
        #expect(try ask("") == "$1 v ", "the late answer is dropped, and the younger read has time left")
    }

    @Test func connectionGoesOnAfterATimeoutDuringASplit() throws {
        client.service.answersAtOnce = false
        _ = try ask("GET a;MGET a n")
        (client.service.hasShardForEachLetter, client.service.shardCount) = (true, 2)
        first.settle(isConfirmed: false)
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(4))
        #expect(try ask("").hasPrefix("-UNAVAILABLE"))
        client.service.answerAllBackwards()
        client.service.answersAtOnce = true
        #expect(try ask("MGET n a").hasSuffix("*2 $-1 $1 1 "))
    }

    @Test func timeoutOfAnAnsweredReadSparesLaterOnes() throws {
        _ = try ask("GET a")
        _ = try settle(first, isConfirmed: true)
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        (client.service.round, client.service.answersAtOnce) = (second, false)
        _ = try ask("GET a")
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        #expect(try ask("") == "" && sentCount == 0)
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(try ask("").hasPrefix("-UNAVAILABLE"))
    }

    @Test func halfClosedClientGetsItsHeldReplies() throws {
        _ = try ask("GET a")
        client.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(client.isConnected)
        #expect(try settle(first, isConfirmed: true) == "$1 1 " && !client.isConnected)
    }

    @Test func heldRepliesCountAsUnansweredCommands() throws {
        let limit = GatewayLimits().inFlightCommandsPerClientMax
        _ = try ask(String(repeating: "GET b;", count: limit + 10))
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(10))
        #expect(client.service.lentCount == limit)
        client.service.round = second
        #expect(try settle(first, isConfirmed: true).count == limit * 4)
        #expect(try settle(second, isConfirmed: true).count == 10 * 4)
    }

    @Test(arguments: [true, false]) func pipelinedScriptsRunInlineAndGoThroughTheLogIfTheRoundFails(isConfirmed: Bool) throws {
        func outcome(_ number: Int) -> ServiceReply { .outcome(.value([1, 3] + ":\(number)\r\n".utf8)) }
        for _ in 0..<3 {
            client.service.replies = [outcome(0)]
            _ = try ask("EVAL x 1 a")
        }
        let before = sentCount
        if case .outcome(let inline) = outcome(1) { client.service.inlineScriptOutcome = inline }
        client.service.replies = [outcome(2), outcome(3)]
        #expect(try ask("EVAL x 1 a;EVAL x 1 a") == "" && sentCount == before)
        #expect(try settle(first, isConfirmed: isConfirmed) == (isConfirmed ? ":1 :1 " : ":2 :3 "))
    }
}
