import DecreeGateway
import DecreeSharding
import NIOCore
import NIOEmbedded
import Testing

/// The limits on clients and on what they hold.
struct ClientLimitTests {
    private func subscriberAtItsLimit() throws -> TestClient {
        var limits = GatewayLimits()
        limits.subscriptionsPerClientMax = 2
        let client = try TestClient(limits: limits)
        _ = try client.ask("SUBSCRIBE", "a", "b")
        return client
    }

    @Test func aClientAtTheLimitOfSubscriptionsMayUnsubscribe() throws {
        #expect(try subscriberAtItsLimit().ask("UNSUBSCRIBE", "a") == "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:1\r\n")
    }

    @Test func onlyNewSubscriptionsCountTowardsTheLimit() throws {
        let client = try subscriberAtItsLimit()
        #expect(try client.ask("SUBSCRIBE", "a") == "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n")
        #expect(try client.ask("PSUBSCRIBE", "a") == "-ERR a connection may have 2 subscriptions\r\n")
    }

    private static let refusal = "-ERR max number of clients reached\r\n"

    /// The only client of a node that allows one client and one reserved connection.
    private func onlyClient() throws -> TestClient {
        var limits = GatewayLimits()
        limits.clientsMax = 1
        limits.reservedConnectionsMax = 1
        return try TestClient(limits: limits)
    }

    @Test func adminConnectionIsServedAtClientLimit() throws {
        let tool = try TestClient(beside: try onlyClient())
        tool.gateway.clusterFileText = "text"
        #expect(try tool.ask("DECREE", "CONFIG") == "$4\r\ntext\r\n")
        tool.channel.embeddedEventLoop.advanceTime(by: .minutes(1))
        #expect(try tool.ask("DECREE", "CONFIG") == "$4\r\ntext\r\n")
        #expect(try TestClient(beside: tool).received() == Self.refusal)
    }

    @Test func reservedConnectionRefusesDataCommands() throws {
        let surplus = try TestClient(beside: try onlyClient())
        #expect(try surplus.ask("GET", "key") == Self.refusal)
        #expect(!surplus.isConnected)
    }

    @Test func silentClientOnReservedConnectionTimesOut() throws {
        let surplus = try TestClient(beside: try onlyClient())
        surplus.channel.embeddedEventLoop.advanceTime(by: surplus.gateway.limits.reservedConnectionTimeout)
        #expect(try surplus.received() == Self.refusal)
        #expect(try TestClient(beside: surplus).ask("DECREE", "CONFIG") == "$0\r\n\r\n")
    }

    @Test func adminClientEvictsSilentClientFromReservedConnection() throws {
        let surplus = try TestClient(beside: try onlyClient())
        let tool = try TestClient(beside: surplus)
        #expect(try surplus.received() == Self.refusal)
        #expect(try tool.ask("CLIENT", "LIST").contains("id=1 "))
    }

    @Test func reservedConnectionDoesNotCountTowardClientLimit() throws {
        let first = try onlyClient()
        let tool = try TestClient(beside: first)
        _ = try tool.ask("DECREE", "CONFIG")
        try first.channel.close().wait()
        #expect(try TestClient(beside: tool).ask("PING") == "+PONG\r\n")
    }

    @Test func aClientIsClosedOnceItHasBeenIdleForTheTimeout() throws {
        let client = try TestClient()
        #expect(try client.ask("CONFIG", "SET", "timeout", "10") == "+OK\r\n")
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(9))
        #expect(try client.ask("CONFIG", "GET", "timeout") == "*2\r\n$7\r\ntimeout\r\n$2\r\n10\r\n")
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(10))
        #expect(client.isConnected)
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(!client.isConnected)
    }

    @Test(arguments: [["SUBSCRIBE", "news"], ["BLPOP", "jobs", "0"], ["SET", "unanswered", "1"], ["MONITOR"], ["DECREE", "CONFIG"]])
    func idleTimeoutExemptsWaitingSubscribedAndAdminClients(words: [String]) throws {
        var settings = ClusterSettings()
        settings.idleTimeoutSeconds = 1
        let spared = try TestClient(settings: settings)
        let idle = try TestClient(beside: spared)
        spared.service.answersAtOnce = false
        try spared.send(request(words))
        spared.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        #expect(spared.isConnected)
        #expect(!idle.isConnected)
    }
}
