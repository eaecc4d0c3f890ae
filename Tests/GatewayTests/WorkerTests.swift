import DecreeGateway
import DecreeRows
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

/// Long requests and replies are parsed and encoded off the event loop. Here that work runs only when the test calls `work`.
@Suite struct WorkerTests {
    private final class Jobs: Sendable { let all = Mutex<[@Sendable () -> Void]>([]) }

    private let jobs = Jobs()
    private let client: TestClient
    private let other: TestClient
    private let push = request(["RPUSH", "list"] + (1...12).map { "element \($0)" })

    init() throws {
        var limits = GatewayLimits()
        (limits.requestBytesMinForOffload, limits.replyItemsMinForOffload) = (200, 10)
        client = try TestClient(limits: limits, worker: GatewayWorker { [jobs] _, work in jobs.all.withLock { $0.append(work) } })
        other = try TestClient(beside: client)
    }

    private func work() throws {
        let waiting = jobs.all.withLock { exchange(&$0, with: []) }
        try #require(!waiting.isEmpty)
        for job in waiting { job() }
        client.channel.embeddedEventLoop.run()
    }

    @Test func offloadedPipelineKeepsOrderWhileOtherClientsAreServed() throws {
        try client.send(request("SELECT", "1") + push + request("LLEN", "list") + request("LPOP", "list", "11") + request("PING"))
        #expect(try client.received() == "+OK\r\n" && other.ask("SELECT", "1") == "+OK\r\n" && other.ask("LLEN", "list") == ":0\r\n")
        try work()
        #expect(try client.received() == ":12\r\n:12\r\n" && other.ask("LLEN", "list") == ":1\r\n")
        try work()
        let reply = try client.received()
        #expect(reply.hasPrefix("*11\r\n$9\r\nelement 1\r\n") && reply.hasSuffix("element 11\r\n+PONG\r\n"))
    }

    @Test func messageDoesNotOvertakeOffloadedReplyOfSubscribingExec() throws {
        try client.send(push + Array("MULTI\r\nLRANGE list 0 -1\r\nSUBSCRIBE c\r\nEXEC\r\n".utf8))
        try work()
        #expect(try other.ask("PUBLISH", "c", "news") == ":1\r\n")
        try work()
        #expect(try client.received().hasSuffix("news\r\n"))
    }

    @Test func replyAboveBufferLimitIsRefusedBeforeEncoding() throws {
        var limits = GatewayLimits()
        (limits.totalUnsentReplyBytesMax, limits.replyItemsMinForOffload) = (1 << 20, 2)
        let client = try TestClient(limits: limits, worker: GatewayWorker { _, _ in Issue.record("the reply is encoded") })
        _ = try client.ask("SETRANGE", "a", "400000", "v")
        #expect(try client.ask("MGET", "a", "a", "a").hasPrefix("-ERR a reply of 1200"))
    }

    @Test func halfClosedClientGetsRepliesToOffloadedRequests() throws {
        try client.send(push + push)
        client.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        try work()
        try work()
        #expect(try client.received() == ":12\r\n:24\r\n" && !client.isConnected)
    }

    @Test func permissionsAreCheckedAfterOffloadedParsing() throws {
        client.gateway.setUsers(try Users(text: "user default on nopass ~* +@all"))
        try client.send(push + request("LLEN", "list"))
        client.gateway.setUsers(try Users(text: "user default on nopass ~* +@all -rpush"))
        try work()
        let reply = try client.received()
        #expect(reply.hasPrefix("-NOPERM") && reply.hasSuffix("\r\n:0\r\n"))
    }

    @Test func changeDuringEncodingIsInvalidatedAfterReply() throws {
        try client.send(request("HELLO", "3") + request("CLIENT", "TRACKING", "ON") + push)
        try work()
        _ = try client.received()
        #expect(try client.ask("LRANGE", "list", "0", "-1") == "")
        client.gateway.keysChanged(KeyChanges([KeyChange(key: Array("list".utf8), events: [])]))
        try work()
        #expect(try client.received().hasSuffix("element 12\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$4\r\nlist\r\n"))
    }

    @Test func invalidationFollowsReplyQueuedBehindOffloadedReply() throws {
        try client.send(request("HELLO", "3") + request("CLIENT", "TRACKING", "ON") + push + request("SET", "k", "old"))
        try work()
        _ = try client.received()
        try client.send(request("LRANGE", "list", "0", "-1") + request("GET", "k"))
        client.gateway.keysChanged(KeyChanges([KeyChange(key: Array("k".utf8), events: [])]))
        try work()
        #expect(try client.received().hasSuffix("old\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n"))
    }

    @Test func clientReplySkipAppliesToCommandBehindOffloadedWork() throws {
        try client.send(
            push + request("LRANGE", "list", "0", "-1") + request("CLIENT", "REPLY", "SKIP") + request("SET", "k", "v") + request("PING"))
        try work()
        try work()
        #expect(try client.received().hasSuffix("element 12\r\n+PONG\r\n"))
    }

    @Test func eventLoopEncodesRepliesWhenWorkerIsFull() throws {
        try client.send(push)
        try work()
        try client.send((1...40).flatMap { _ in request("LRANGE", "list", "0", "-1") })
        #expect(jobs.all.withLock(\.count) == 16)
        try work()
        #expect(try client.received().split(separator: "*12").count == 41)
    }
}
