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
}
