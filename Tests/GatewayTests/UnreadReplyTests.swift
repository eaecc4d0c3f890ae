import DecreeGateway
import NIOCore
import NIOEmbedded
import Testing

/// Clients that read their replies late or never.
@Suite struct UnreadReplyTests {
    private static let value = String(repeating: "v", count: 2000)
    private static let reply = "$2000\r\n\(value)\r\n"

    /// Up to 100 replies of 2,000 bytes are held before requests wait. Up to 200,000 bytes of requests wait before the gateway stops
    /// reading.
    private static var limits: GatewayLimits {
        var limits = GatewayLimits()
        limits.totalUnsentReplyBytesMax = 600_000
        limits.totalBufferedRequestBytesMax = 400_000
        limits.channelWriteBufferBytes = 1000
        return limits
    }

    private static let get = request("GET", "a")
    /// A request of 1,000 bytes with a reply of 2,000 bytes.
    private static let longGet = request("MGET", "a", String(repeating: "k", count: 1000))

    private func send(_ request: [UInt8], times count: Int, to client: TestClient) throws {
        for _ in 0..<count { try client.send(request) }
    }

    @Test func wholePipelineIsProcessedBeforeClientReadsAnyReply() throws {
        let client = try TestClient()
        let reads = try client.countReads()
        client.setWritable(false)
        for _ in 0..<3000 {
            try client.send(request("SET", "a", Self.value, "GET"))
            client.channel.read()
        }
        #expect(reads.count == 3000)
        #expect(client.service.requests.count == 3000)
        client.setWritable(true)
        let received = try client.received()
        let isWhole = received == "$-1\r\n" + String(repeating: Self.reply, count: 2999)
        #expect(isWhole)
    }

    @Test func replyBacklogPausesOnlyTheSlowClient() throws {
        let slow = try TestClient(limits: Self.limits)
        let other = try TestClient(beside: slow)
        let reads = try slow.countReads()
        #expect(try slow.ask("SET", "a", Self.value) == "+OK\r\n")
        slow.setWritable(false)
        try send(Self.longGet, times: 150, to: slow)
        let takenCount = slow.service.requests.count - 1
        #expect((100...103).contains(takenCount), "\(takenCount) requests were taken")
        slow.channel.read()
        #expect(reads.count == 1, "requests wait, and further ones are read")
        try send(Self.longGet, times: 200, to: slow)
        slow.channel.read()
        #expect(reads.count == 1, "too many of them wait")
        for _ in 0..<10 { #expect(try other.ask("GET", "a") == Self.reply, "a client with few replies does not wait") }

        slow.setWritable(true)
        let received = try slow.received()
        let isWhole = received == String(repeating: "*2\r\n\(Self.reply)$-1\r\n", count: 350)
        #expect(isWhole)
        #expect(reads.count == 2)
        #expect(try slow.ask("INFO", "clients").contains("waiting_request_bytes:0\r\nwaiting_reply_bytes:0\r\n"))
    }

    @Test func pausedRequestsResumeInBatches() throws {
        var limits = GatewayLimits()
        limits.totalUnsentReplyBytesMax = 60_000
        limits.channelWriteBufferBytes = 1000
        let client = try TestClient(limits: limits)
        client.setWritable(false)
        for _ in 0..<20 { try client.send(String(repeating: "PING\r\n", count: 1000)) }
        let before = client.gateway.counters.commandsProcessed
        #expect(before < 4000)
        client.setWritable(true)
        #expect(client.gateway.counters.commandsProcessed <= before + UInt64(limits.inFlightCommandsPerClientMax), "others have their turn")
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(20))
        #expect(client.gateway.counters.commandsProcessed == 20_000)
        #expect(try client.receivedBytes().count == 20_000 * 7)
    }

    @Test func manyClientsThatWaitForLargeRepliesAreAllAnswered() throws {
        var limits = GatewayLimits()
        limits.totalUnsentReplyBytesMax = 12 << 20
        let first = try TestClient(limits: limits)
        #expect(try first.ask("SET", "a", String(repeating: "v", count: 100_000)) == "+OK\r\n")
        let clients = try [first] + (0..<15).map { _ in try TestClient(beside: first) }
        first.service.answersAtOnce = false
        for client in clients {
            client.setWritable(false)
            try client.send([[UInt8]](repeating: Self.get, count: 100).joined())
        }
        while first.service.waitingCount > 0 {
            first.service.answerAllBackwards()
            first.channel.embeddedEventLoop.run()
        }
        first.service.answersAtOnce = true
        for client in clients { client.setWritable(true) }
        for client in clients { #expect(try client.receivedBytes().count == 100 * 100_011) }
    }

    @Test func unsentReplyLimitHoldsForAnyNumberOfClients() throws {
        var limits = Self.limits
        limits.totalUnsentReplyBytesMax = 3_000_000
        let first = try TestClient(limits: limits)
        #expect(try first.ask("SET", "a", Self.value) == "+OK\r\n")
        for _ in 0..<40 {
            let client = try TestClient(beside: first)
            client.setWritable(false)
            try client.send([[UInt8]](repeating: Self.get, count: 1000).joined())
        }
        let replyBytes = (first.service.requests.count - 1) * Self.reply.utf8.count
        #expect(replyBytes < 2_000_000 + 41 * 20_000)
        #expect(try first.ask("GET", "a") == Self.reply)
        #expect(try first.ask("CLIENT", "LIST").contains(" omem=100"), "who holds the most can be seen")
    }

    @Test func disconnectFreesReplyCapacityForOtherClients() throws {
        let first = try TestClient(limits: Self.limits)
        let second = try TestClient(beside: first)
        #expect(try first.ask("SET", "a", Self.value) == "+OK\r\n")
        for client in [first, second] { client.setWritable(false) }
        try send(Self.get, times: 120, to: first)
        try send(Self.get, times: 90, to: second)
        let takenCount = first.service.requests.count
        #expect((150...160).contains(takenCount), "\(takenCount) requests were taken")
        try first.channel.close().wait()
        first.channel.embeddedEventLoop.run()
        #expect(first.service.requests.count > takenCount, "the second client has taken nothing, and goes on")
        second.setWritable(true)
        #expect(try second.receivedBytes().count == 90 * Self.reply.utf8.count)
    }

    @Test func nonReadingClientIsClosedOnlyWhenBuffersAreFull() throws {
        let first = try TestClient(limits: Self.limits)
        let second = try TestClient(beside: first)
        let loop = first.channel.embeddedEventLoop
        #expect(try first.ask("SET", "a", Self.value) == "+OK\r\n")
        for client in [first, second] { client.setWritable(false) }
        for _ in 0..<5 {
            for client in [first, second] { try client.send(Self.get) }
            loop.advanceTime(by: .seconds(50))
        }
        #expect(first.isConnected && second.isConnected)
        for client in [first, second] {
            try send(Self.longGet, times: 300, to: client)
            client.channel.read()
        }
        loop.advanceTime(by: .seconds(61))
        #expect([first, second].filter(\.isConnected).count == 1, "one is closed, and the other can go on")
        #expect(first.gateway.counters.disconnectsForUnreadReplies == 1)
    }

    @Test func clientThatDrainedItsRepliesIsNotClosedLater() throws {
        let client = try TestClient(limits: Self.limits)
        #expect(try client.ask("SET", "a", Self.value) == "+OK\r\n")
        client.setWritable(false)
        try send(Self.get, times: 120, to: client)
        client.setWritable(true)
        #expect(try client.receivedBytes().count == 120 * Self.reply.utf8.count)
        client.channel.embeddedEventLoop.advanceTime(by: .minutes(10))
        #expect(client.isConnected)
    }
}
