import DecreeGateway
import DecreeLoops
import DecreeRows
import DecreeShardState
import DecreeSharding
import NIOCore
import NIOEmbedded
import Synchronization
import Testing

/// Two gateways of one node, with a client each. A loop wakes only when the test says so.
@Suite struct SeveralLoopsTests {
    private func clients(limits: GatewayLimits = GatewayLimits(), backlogBytesMax: Int = 1 << 20) throws -> (TestClient, TestClient) {
        let eventLoop = EmbeddedEventLoop()
        let loops = LoopSet([eventLoop, eventLoop], backlogBytesMax: backlogBytesMax)
        let shared = SharedGatewayState(loops: loops, settings: ClusterSettings(), limits: limits)
        return (try TestClient(Loop(0, of: loops), shared, on: eventLoop), try TestClient(Loop(1, of: loops), shared, on: eventLoop))
    }

    /// Sends a request that needs the other loop, wakes both loops, and returns the reply.
    private func gathered(_ client: TestClient, _ other: TestClient, _ request: String) throws -> String {
        try client.send(request + "\r\n")
        other.gateway.loop.handleWakeUp()
        return try woken(client)
    }

    private func woken(_ client: TestClient) throws -> String {
        client.gateway.loop.handleWakeUp()
        return try client.received()
    }

    private func message(_ payload: String) -> String { String(decoding: request("message", "news", payload), as: UTF8.self) }

    @Test func tasksPostedInOneIterationWakeTargetEventLoopOnce() throws {
        let (first, second) = try clients()
        let events = Mutex<[String]>([])
        second.gateway.loop.open { events.withLock { $0.append("wake") } }
        for _ in 0..<2 {
            for name in ["a", "b"] { first.gateway.loop.post(to: 1) { events.withLock { $0.append(name) } } }
            events.withLock { $0.append("end") }
            first.channel.embeddedEventLoop.run()
            second.gateway.loop.handleWakeUp()
        }
        #expect(events.withLock { $0 } == ["end", "wake", "a", "b", "end", "wake", "a", "b"])
    }

    @Test func acknowledgedChangesApplyOnLoopThatHasNotWokenYet() throws {
        let (first, second) = try clients()
        #expect(try first.ask("CONFIG", "SET", "slowlog-log-slower-than", "0", "maxclients", "2") == "+OK\r\n")
        #expect(try TestClient(beside: second).ask("PING") == "-ERR max number of clients reached\r\n")
        _ = try second.ask("ECHO", "slow")
        #expect(try first.ask("SLOWLOG", "GET", "1").contains("ECHO"))
        _ = try second.ask("AUTH", "nobody", "wrong")
        #expect(try first.ask("ACL", "LOG").contains("nobody"))
        _ = try first.ask("CLIENT", "PAUSE", "10000", "WRITE")
        #expect(try second.ask("SET", "a", "1") == "")
        _ = try first.ask("CLIENT", "UNPAUSE")
        #expect(try woken(second) == "+OK\r\n")
        _ = try first.ask("MONITOR")
        _ = try second.ask("GET", "a")
        #expect(try woken(first).hasSuffix("\"GET\" \"a\"\r\n"))
        first.gateway.setUsers(try Users(text: "user default on >secret ~* +@all"))
        #expect(try second.ask("GET", "a").hasPrefix("-NOAUTH"))
    }

    @Test func clientsOfAllLoopsAreListedUnblockedAndKilled() throws {
        let (first, second) = try clients()
        let list = try gathered(second, first, "CLIENT LIST")
        #expect(list.split(whereSeparator: \.isWhitespace).filter { $0.hasPrefix("id=") } == ["id=1", "id=2"])
        second.service.answersAtOnce = false
        _ = try second.ask("BLPOP", "list", "0")
        let info = try gathered(first, second, "INFO")
        for line in ["connected_clients:2", "blocked_clients:1", "total_commands_processed:3"] { #expect(info.contains(line + "\r\n")) }
        #expect(try gathered(first, second, "MULTI\r\nCLIENT UNBLOCK 2 ERROR\r\nPING\r\nEXEC").hasSuffix("*2\r\n:1\r\n+PONG\r\n"))
        #expect(try second.received().hasPrefix("-UNBLOCKED"))
        _ = try second.ask("SUBSCRIBE", "news")
        #expect(try gathered(first, second, "CLIENT KILL ID 2\r\nPUBLISH news x") == ":1\r\n:0\r\n")
        #expect(try gathered(first, second, "CLIENT KILL ID 1 SKIPME no") == ":1\r\n")
        #expect(!first.isConnected && !second.isConnected)
    }

    @Test func pubSubAcrossEventLoopsDeliversOnceAndInOrder() throws {
        let (first, second) = try clients()
        _ = try second.ask("SUBSCRIBE", "news")
        #expect(try first.ask("PUBLISH", "news", "one") == ":1\r\n")
        #expect(try TestClient(beside: second).ask("PUBLISH", "news", "two") == ":1\r\n")
        #expect(try first.ask("PUBLISH", "news", "three") == ":1\r\n")
        let left = "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:0\r\n"
        #expect(try second.ask("UNSUBSCRIBE") == ["one", "two", "three"].map(message).joined() + left)
        #expect(try first.ask("PUBLISH", "news", "four") == ":0\r\n")
    }

    @Test func invalidationsAreRedirectedToAnotherLoop() throws {
        let (first, second) = try clients()
        _ = try second.ask("HELLO", "3")
        #expect(try first.ask("CLIENT", "TRACKING", "ON", "REDIRECT", "2") == "+OK\r\n")
        _ = try first.ask("GET", "a")
        first.gateway.keysChanged(KeyChanges([KeyChange(key: Array("a".utf8), events: [.string("set")])]))
        #expect(try second.ask("PING") == ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n+PONG\r\n")
        #expect(second.service.reportsChanges)
    }

    @Test func publishWaitsWhileSubscribersEventLoopHasBacklog() throws {
        let (first, second) = try clients(backlogBytesMax: 1000)
        let payload = String(repeating: "x", count: 1000)
        _ = try second.ask("SUBSCRIBE", "news")
        #expect(try first.ask("PUBLISH", "news", payload) == ":1\r\n")
        #expect(try first.ask("PUBLISH", "news", "later") == "")
        #expect(try woken(second) == message(payload))
        first.channel.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(try first.received() == ":1\r\n")
    }

    @Test func requestBufferLimitIsSharedByAllEventLoops() throws {
        var limits = GatewayLimits()
        limits.incompleteRequestBytesMax = 150_000
        let (first, second) = try clients(limits: limits)
        for client in [first, second] { try client.send("*2\r\n$4\r\nECHO\r\n$200000\r\n" + String(repeating: "x", count: 100_000)) }
        #expect(try first.received() == "")
        #expect(try second.received().hasPrefix("-BUSY"))
    }
}
