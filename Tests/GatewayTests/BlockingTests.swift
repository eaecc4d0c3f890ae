import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeShardState
import NIOCore
import NIOEmbedded
import Testing

/// Blocking commands, such as `BLPOP`.
@Suite struct BlockingTests {
    private func operation(_ request: ServiceRequest?) -> (any DataOperation)? {
        if case .command(let command)? = request { command.operation } else { nil }
    }

    @Test func blockedClientKeepsQueuePositionUntilItGetsElement() throws {
        let (client, other) = try { try ($0, TestClient(beside: $0)) }(TestClient())
        client.service.answersAtOnce = false
        try client.send(request(["BLPOP", "q", "r", "0"]) + request(["PING"]))
        var wait = try #require(operation(client.service.requests.last) as? AwaitElements)
        #expect(wait.keys == ["q", "r"].map { Array($0.utf8) })
        wait.hasWaited = true
        let command = try Command(request: ["BLPOP", "q", "r", "0"].map { Array($0.utf8) })
        let pop = try #require(command.operation)
        let sequence: [any DataOperation] = [wait, pop, wait, pop]
        // The list is empty; then another client pops first; then this client gets an element.
        client.service.replies = [.outcome(.integer(0)), .outcome(.integer(1)), .outcome(.items([])), .outcome(.integer(1))]
        for expected in sequence {
            client.service.answer()
            let isExpected = operation(client.service.requests.last)?.isEqual(to: expected)
            #expect(isExpected == true)
        }
        #expect(try client.received() == "")
        client.service.answersAtOnce = true
        #expect(try other.ask("RPUSH", "r", "job") == ":1\r\n")
        client.service.answer()
        #expect(try client.received() == "*2\r\n$1\r\nr\r\n$3\r\njob\r\n+PONG\r\n")
    }

    @Test func repliesBeforeBlockedCommandAreSentAfterHalfClose() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.channel.writeInbound(ByteBuffer(string: "PING\r\nBLPOP q 0\r\n"))
        client.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(try client.received() == "+PONG\r\n" && !client.isConnected)
    }

    @Test(arguments: [("BLPOP q 0", false), ("BLPOP q other 0", true), ("BLMOVE q text LEFT LEFT 0", true)])
    func blockingCommandCancelsItsWaitIfAnElementMayRemain(command: String, isSaid: Bool) throws {
        let client = try TestClient()
        try client.send("SET text a\r\nRPUSH q job\r\n")
        client.service.replies = [.outcome(.integer(1))]
        try client.send(command + "\r\n")
        guard case .command(let last)? = client.service.requests.last else { throw RequestError("no command") }
        #expect((last.operation is StopAwaiting) == isSaid)
    }

    @Test func blockingCommandAfterHalfCloseDoesNotBlock() throws {
        let client = try TestClient()
        client.service.answersAtOnce = false
        try client.send("RPUSH q job\r\nBLPOP q 0\r\nBLPOP q 0\r\n")
        client.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        var replies = ""
        for _ in 0..<3 where client.service.waitingCount > 0 {
            client.service.answer()
            replies += try client.received()
        }
        #expect(replies == ":1\r\n*2\r\n$1\r\nq\r\n$3\r\njob\r\n*-1\r\n")
        #expect(!client.isConnected)
    }

    @Test func blockingCommandEndsOnTimeoutOrClientUnblock() throws {
        let (client, other) = try { try ($0, TestClient(beside: $0)) }(TestClient())
        client.service.answersAtOnce = false
        try client.send(request(["BLPOP", "q", "0.5"]))
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(499))
        #expect(try client.received() == "")
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        client.service.answer(1)
        #expect(try client.received() == "*-1\r\n")
        let id = try client.ask("CLIENT", "ID").filter(\.isNumber)
        for (end, reply) in [("TIMEOUT", "*-1\r\n"), ("ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")] {
            try client.send(request(["BZPOPMIN", "q", "0"]))
            #expect(try other.ask("CLIENT", "UNBLOCK", String(id), end) == ":1\r\n")
            #expect(try client.received() == reply)
        }
        #expect(try other.ask("CLIENT", "UNBLOCK", String(id)) == ":0\r\n")
    }

    /// If the timeout expires while the pop is in flight, the client still gets the element.
    @Test func popInFlightAtTimeoutStillReturnsItsElement() throws {
        let client = try TestClient()
        _ = try client.ask("RPUSH", "q", "job")
        client.service.answersAtOnce = false
        try client.send(request(["BLPOP", "q", "0.1"]))
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(200))
        #expect(try client.received() == "")
        client.service.answer()
        #expect(try client.received() == "*2\r\n$1\r\nq\r\n$3\r\njob\r\n")
    }

    @Test func pushingElementBackIsRetriedWhileListIsLocked() throws {
        let (client, other) = try { try ($0, TestClient(beside: $0)) }(TestClient())
        _ = try other.ask("RPUSH", "q", "job")
        client.service.answersAtOnce = false
        try client.send(request(["BLPOP", "q", "0"]))
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        client.channel.close(promise: nil)
        client.channel.embeddedEventLoop.run()
        while client.service.waitingCount > 0 {
            if case .command(.mutation)? = client.service.requests.last, client.service.keyCount == 0 {
                client.service.replies = [.outcome(.failed(.conflict))]
            }
            client.service.answer(client.service.waitingCount - 1)
        }
        client.service.answersAtOnce = true
        #expect(try other.ask("LLEN", "q") == ":0\r\n")
        other.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(try other.ask("LLEN", "q") == ":1\r\n")
    }

    @Test func elementsPoppedForDisconnectedClientArePushedBack() throws {
        let (client, other) = try { try ($0, TestClient(beside: $0)) }(TestClient())
        _ = try other.ask("RPUSH", "q", "1", "2", "3")
        _ = try other.ask("ZADD", "z", "1.5", "a", "2", "b")
        for command in [["BLMPOP", "0", "1", "q", "LEFT", "COUNT", "2"], ["BZPOPMIN", "z", "0"]] {
            client.service.answersAtOnce = false
            let client = try TestClient(beside: other)
            try client.send(request(command))
            client.service.replies = [.outcome(.integer(1))]
            client.service.answer()
            client.channel.close(promise: nil)
            client.channel.embeddedEventLoop.run()
            client.service.answersAtOnce = true
            client.service.answer()
        }
        #expect(try other.ask("LRANGE", "q", "0", "-1") == "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n")
        #expect(try other.ask("ZRANGE", "z", "0", "-1", "WITHSCORES") == "*4\r\n$1\r\na\r\n$3\r\n1.5\r\n$1\r\nb\r\n$1\r\n2\r\n")
    }
}
