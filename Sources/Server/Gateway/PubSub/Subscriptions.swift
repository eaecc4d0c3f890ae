import Rows
import ShardState

/// What a client can subscribe to.
enum SubscriptionKind: Hashable, Sendable {
    case channel
    case pattern
    /// A channel of `SSUBSCRIBE`.
    case shardChannel

    /// The names of the two commands, which their confirmations repeat.
    var names: (subscribed: String, unsubscribed: String) {
        switch self {
        case .channel: ("subscribe", "unsubscribe")
        case .pattern: ("psubscribe", "punsubscribe")
        case .shardChannel: ("ssubscribe", "sunsubscribe")
        }
    }
}

/// Which clients of this node have subscribed to what. Clients are named by their ids.
struct Subscriptions {
    private var clients: [SubscriptionKind: [Bytes: Set<UInt64>]] = [:]
    private var patterns: PatternIndex = PatternIndex()

    /// A message as some of the clients get it.
    struct Delivery {
        let message: [Bytes]
        let clients: Set<UInt64>
    }

    func count(of kind: SubscriptionKind) -> Int { clients[kind]?.count ?? 0 }

    /// The channels that have subscribers. A pattern's subscribers don't count.
    func names(of kind: SubscriptionKind) -> [Bytes] { Array(clients[kind, default: [:]].keys) }

    func subscriberCount(of name: Bytes, _ kind: SubscriptionKind) -> Int { clients[kind]?[name]?.count ?? 0 }

    mutating func subscribe(_ client: UInt64, to name: Bytes, _ kind: SubscriptionKind) {
        if kind == .pattern, subscriberCount(of: name, kind) == 0 { patterns.insert(name) }
        clients[kind, default: [:]][name, default: []].insert(client)
    }

    mutating func unsubscribe(_ client: UInt64, from name: Bytes, _ kind: SubscriptionKind) {
        clients[kind]?[name]?.remove(client)
        guard subscriberCount(of: name, kind) == 0 else { return }
        clients[kind]?[name] = nil
        if kind == .pattern { patterns.remove(name) }
    }

    /// A client that has subscribed to the channel and to patterns that match it gets the message several times, as in Redis.
    func deliveries(of publication: Publication) -> [Delivery] {
        let channel = publication.channel
        let payload = publication.payload
        let isSharded = publication.isSharded
        var deliveries: [Delivery] = []
        if let clients = clients[isSharded ? .shardChannel : .channel]?[channel] {
            deliveries.append(Delivery(message: [Array((isSharded ? "smessage" : "message").utf8), channel, payload], clients: clients))
        }
        guard !isSharded else { return deliveries }
        for pattern in patterns.patterns(matching: channel) {
            let message = [Array("pmessage".utf8), pattern, channel, payload]
            deliveries.append(Delivery(message: message, clients: clients[.pattern]?[pattern] ?? []))
        }
        return deliveries
    }
}
