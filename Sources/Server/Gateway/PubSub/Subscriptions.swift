import DecreeInvariants
import DecreeRows
import NIOCore

/// What a client can subscribe to. The raw values are part of the wire format.
enum SubscriptionKind: UInt8, Hashable, Sendable {
    case channel = 0
    case pattern = 1
    /// A channel of `SSUBSCRIBE`.
    case shardChannel = 2

    /// The names of the subscribe and unsubscribe commands for this kind. Their confirmation replies begin with the same words.
    var commandNames: (subscribed: String, unsubscribed: String) {
        switch self {
        case .channel: ("subscribe", "unsubscribe")
        case .pattern: ("psubscribe", "punsubscribe")
        case .shardChannel: ("ssubscribe", "sunsubscribe")
        }
    }
}

/// The Pub/Sub subscriptions that this node knows of. A *topic* is a channel, a shard channel or a pattern. For each topic this holds the
/// ids of the local subscribers and the number of subscribers on other nodes, so `PUBLISH` finds both in one look-up.
struct Subscriptions {
    /// The subscribers of each channel or pattern, by kind and name. An entry is removed when it has no subscribers left.
    private var topics: [SubscriptionKind: [Bytes: Subscribers]] = [:]
    private var patterns = PatternIndex()
    private var localTopicCounts: [SubscriptionKind: Int] = [:]
    /// The channels and patterns whose number of subscribers on this node has changed, and has yet to be sent to the other nodes. Nil until
    /// `startRecordingCountChanges` is called.
    private var changedTopics: Set<Topic>?
    /// When each client became a subscriber, by client id. A delayed message from another node is not delivered to clients that subscribed
    /// after it was published.
    var subscriberSince: [UInt64: NIODeadline] = [:]

    struct Subscribers {
        var clients: Set<UInt64> = []
        var remoteCount: Int = 0

        var count: Int { clients.count + remoteCount }
    }

    // MARK: Subscribers on all nodes

    func topicCount(of kind: SubscriptionKind) -> Int { topics[kind]?.count ?? 0 }

    /// Returns the channels or patterns of this kind that have subscribers on any node. A channel that is only matched by a pattern
    /// subscription does not count.
    func names(of kind: SubscriptionKind) -> [Bytes] { Array(topics[kind, default: [:]].keys) }

    func subscriberCount(of name: Bytes, _ kind: SubscriptionKind) -> Int { topics[kind]?[name]?.count ?? 0 }

    /// Returns the subscribers that get a message on `channel`, in groups: its direct subscribers, with a nil `pattern`, and those of each
    /// matching pattern. A client that is in several groups gets the message several times, as in Redis.
    func receivers(of channel: Topic) -> [(pattern: Bytes?, subscribers: Subscribers)] {
        var found: [(pattern: Bytes?, subscribers: Subscribers)] = []
        if let subscribers = topics[channel.kind]?[channel.name] { found.append((nil, subscribers)) }
        guard channel.kind == .channel else { return found }
        for pattern in patterns.patterns(matching: channel.name) { found.append((pattern, topics[.pattern]?[pattern] ?? Subscribers())) }
        return found
    }

    mutating func addRemoteSubscribers(_ count: Int, to topic: Topic) { update(topic) { $0.remoteCount += count } }

    // MARK: Subscribers on this node

    func localTopicCount(of kind: SubscriptionKind) -> Int { localTopicCounts[kind] ?? 0 }

    var localSubscriberCounts: [TopicCount] {
        var counts: [TopicCount] = []
        forEachLocalTopic { counts.append(($0, $1.count)) }
        return counts
    }

    /// Returns the ids of the local clients that would receive another node's message on `channel`. A nil `channel` stands for any channel.
    func clients(of channel: Topic?) -> Set<UInt64> {
        if let channel { return Set(receivers(of: channel).flatMap(\.subscribers.clients)) }
        var all: Set<UInt64> = []
        forEachLocalTopic { if !$0.isForNodeEvents { all.formUnion($1) } }
        return all
    }

    func wasSubscriber(_ client: UInt64, at time: NIODeadline) -> Bool { (subscriberSince[client] ?? time) <= time }

    mutating func subscribe(_ client: UInt64, to name: Bytes, _ kind: SubscriptionKind) {
        update(Topic(kind: kind, name: name)) { $0.clients.insert(client) }
    }

    mutating func unsubscribe(_ client: UInt64, from name: Bytes, _ kind: SubscriptionKind) {
        update(Topic(kind: kind, name: name)) { $0.clients.remove(client) }
    }

    mutating func startRecordingChanges() { changedTopics = [] }

    /// Returns this node's number of subscribers for each channel or pattern where it has changed since the last call.
    mutating func takeChangedCounts() -> [TopicCount] {
        guard let taken = changedTopics, !taken.isEmpty else { return [] }
        changedTopics = []
        return taken.map { (topic: $0, count: topics[$0.kind]?[$0.name]?.clients.count ?? 0) }
    }

    private func forEachLocalTopic(_ body: (Topic, Set<UInt64>) -> Void) {
        for (kind, names) in topics {
            for (name, subscribers) in names where !subscribers.clients.isEmpty { body(Topic(kind: kind, name: name), subscribers.clients) }
        }
    }

    private mutating func update(_ topic: Topic, _ change: (inout Subscribers) -> Void) {
        // Remove the entry while changing it, so that its set of clients is uniquely referenced and is not copied.
        var subscribers: Subscribers = topics[topic.kind]?.removeValue(forKey: topic.name) ?? Subscribers()
        let wasUsed: Bool = subscribers.count > 0
        let localBefore: Int = subscribers.clients.count
        change(&subscribers)
        let isUsed: Bool = subscribers.count > 0
        if isUsed { topics[topic.kind, default: [:]][topic.name] = subscribers }
        if topic.kind == .pattern, isUsed != wasUsed {
            if isUsed { patterns.insert(topic.name) } else { patterns.remove(topic.name) }
        }
        guard subscribers.clients.count != localBefore else { return }
        localTopicCounts[topic.kind, default: 0] += subscribers.clients.count.signum() - localBefore.signum()
        invariant(localTopicCount(of: topic.kind) >= 0, "each topic with local subscribers is counted")
        changedTopics?.insert(topic)
    }
}
