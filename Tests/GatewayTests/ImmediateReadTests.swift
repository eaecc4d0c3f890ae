import DecreeGateway
import NIOCore
import NIOEmbedded
import Testing

/// Inline reads, which need no request to the service, obey the same rules as all other reads.
@Suite struct ImmediateReadTests {
    private let client: TestClient

    init() throws {
        client = try TestClient()
        _ = (try client.ask("SET", "a", "1"), try client.ask("HSET", "h", "f", "v"))
        client.service.hasLease = true
    }

    private var sentCount: Int { client.service.requests.count - 2 }

    private func ask(_ lines: String) throws -> String {
        try client.send(lines.split(separator: ";").map { $0 + "\r\n" }.joined())
        return try client.received()
    }

    @Test func inlineReadsGiveSameRepliesAsRoutedReads() throws {
        _ = try client.ask("SET", "long", String(repeating: "v", count: 2000))
        let longKey = String(repeating: "k", count: 300)
        let lines =
            "GET a;GET b;GET long;GET h;GET \(longKey);HGETALL h;MGET a b;LLEN a;SELECT 1;GET a;SELECT 0;HELLO 3;GET b;HGETALL h;HELLO 2"
        let atOnce = try ask(lines)
        #expect(sentCount == 1 && client.service.lentCount == 4)
        client.service.hasLease = false
        #expect(try ask(lines) == atOnce && sentCount == 12)
    }

    @Test func oneLeaseCheckCoversReadsThatArrivedTogether() throws {
        let before = client.service.leaseCheckCount
        _ = try ask("GET a;GET b;HGETALL h")
        #expect(client.service.leaseCheckCount == before + 1)
        _ = try ask("GET a;SET a 2;GET a")
        #expect(client.service.leaseCheckCount == before + 3)
    }

    @Test func leaseCheckDoesNotCoverLaterRequest() throws {
        try client.send("GET a\r\nGET ")
        client.service.hasLease = false
        try client.send("a\r\n")
        #expect(try client.received() == "$1\r\n1\r\n$1\r\n1\r\n" && sentCount == 1)
    }

    @Test func inlineReadsRespectACLsTransactionsAndReplySkip() throws {
        client.gateway.setUsers(try Users(text: "user default on nopass ~a +@all -hgetall"))
        #expect(try ask("GET a;GET b") == "$1\r\n1\r\n-NOPERM No permissions to access a key\r\n")
        #expect(try ask("HGETALL a").hasPrefix("-NOPERM"))
        #expect(try ask("MULTI;GET a;DISCARD") == "+OK\r\n+QUEUED\r\n+OK\r\n")
        #expect(try ask("CLIENT REPLY SKIP;GET a;PING") == "+PONG\r\n")
    }

    @Test func clientPauseDelaysInlineReads() throws {
        let other = try TestClient(beside: client)
        _ = try other.ask("CLIENT", "PAUSE", "100")
        #expect(try ask("GET a") == "")
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
        #expect(try client.received() == "$1\r\n1\r\n")
    }

    @Test func trackingClientDoesNotUseInlineReads() throws {
        _ = try ask("HELLO 3;CLIENT TRACKING ON;GET a")
        #expect(sentCount == 1)
    }

    @Test func inlineReadsAppearInMonitorSlowLogAndStatistics() throws {
        let monitor = try TestClient(beside: client)
        _ = (try monitor.ask("MONITOR"), try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "0"))
        _ = try ask("GET a;GET b;LLEN a")
        #expect(sentCount == 0)
        #expect(try monitor.received().contains(#""GET" "b""#))
        #expect(try client.ask("SLOWLOG", "GET").contains("$3\r\nGET\r\n$1\r\nb\r\n"))
        let info = try client.ask("INFO", "everything")
        for line in ["keyspace_hits:1\r\n", "keyspace_misses:1\r\n", "cmdstat_get:calls=2,", "errorstat_WRONGTYPE:count=1\r\n"] {
            #expect(info.contains(line), "\(line)")
        }
    }
}
