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
    var subscribeCommandNames: (subscribed: String, unsubscribed: String) {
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
    private var subscribersByKindAndName: [SubscriptionKind: [Bytes: Subscribers]] = [:]
    private var patternIndex = PatternIndex()
    private var locallySubscribedTopicCounts: [SubscriptionKind: Int] = [:]
    /// The channels and patterns whose number of subscribers on this node has changed, and has yet to be sent to the other nodes. Nil until
    /// `startRecordingCountChanges` is called.
    private var topicsWithUnsentCounts: Set<Topic>?
    /// When each client became a subscriber, by client id. A delayed message from another node is not delivered to clients that subscribed
    /// after it was published.
    var subscribedAtByClientID: [UInt64: NIODeadline] = [:]

    struct Subscribers {
        var localClientIDs: Set<UInt64> = []
        var countOnOtherNodes: Int = 0

        var count: Int { localClientIDs.count + countOnOtherNodes }
    }

    // MARK: Subscribers on all nodes

    func topicCount(of kind: SubscriptionKind) -> Int { subscribersByKindAndName[kind]?.count ?? 0 }

    /// Returns the channels or patterns of this kind that have subscribers on any node. A channel that is only matched by a pattern
    /// subscription does not count.
    func subscribedTopicNames(of kind: SubscriptionKind) -> [Bytes] { Array(subscribersByKindAndName[kind, default: [:]].keys) }

    func subscriberCount(of name: Bytes, _ kind: SubscriptionKind) -> Int { subscribersByKindAndName[kind]?[name]?.count ?? 0 }

    /// Returns the subscribers that get a message on `channel`, in groups: its direct subscribers, with a nil `pattern`, and those of each
    /// matching pattern. A client that is in several groups gets the message several times, as in Redis.
    func matchingSubscribers(of channel: Topic) -> [(pattern: Bytes?, subscribers: Subscribers)] {
        var found: [(pattern: Bytes?, subscribers: Subscribers)] = []
        if let subscribers = subscribersByKindAndName[channel.kind]?[channel.name] { found.append((nil, subscribers)) }
        guard channel.kind == .channel else { return found }
        for pattern in patternIndex.patterns(matching: channel.name) {
            found.append((pattern, subscribersByKindAndName[.pattern]?[pattern] ?? Subscribers()))
        }
        return found
    }

    mutating func adjustRemoteSubscriberCount(_ count: Int, of topic: Topic) { updateSubscribers(topic) { $0.countOnOtherNodes += count } }

    // MARK: Subscribers on this node

    func locallySubscribedTopicCount(of kind: SubscriptionKind) -> Int { locallySubscribedTopicCounts[kind] ?? 0 }

    var localSubscriberCounts: [TopicSubscriberCount] {
        var counts: [TopicSubscriberCount] = []
        forEachLocallySubscribedTopic { counts.append(($0, $1.count)) }
        return counts
    }

    /// Returns the ids of the local clients that would receive another node's message on `channel`. A nil `channel` stands for any channel.
    func localSubscriberIDs(of channel: Topic?) -> Set<UInt64> {
        if let channel { return Set(matchingSubscribers(of: channel).flatMap(\.subscribers.localClientIDs)) }
        var all: Set<UInt64> = []
        forEachLocallySubscribedTopic { if !$0.isForServerGeneratedEvents { all.formUnion($1) } }
        return all
    }

    func wasSubscriber(_ client: UInt64, at time: NIODeadline) -> Bool { (subscribedAtByClientID[client] ?? time) <= time }

    mutating func subscribe(_ client: UInt64, to name: Bytes, _ kind: SubscriptionKind) {
        updateSubscribers(Topic(kind: kind, name: name)) { $0.localClientIDs.insert(client) }
    }

    mutating func unsubscribe(_ client: UInt64, from name: Bytes, _ kind: SubscriptionKind) {
        updateSubscribers(Topic(kind: kind, name: name)) { $0.localClientIDs.remove(client) }
    }

    mutating func startRecordingCountChanges() { topicsWithUnsentCounts = [] }

    /// Returns this node's number of subscribers for each channel or pattern where it has changed since the last call.
    mutating func takeChangedSubscriberCounts() -> [TopicSubscriberCount] {
        guard let taken = topicsWithUnsentCounts, !taken.isEmpty else { return [] }
        topicsWithUnsentCounts = []
        return taken.map { (topic: $0, count: subscribersByKindAndName[$0.kind]?[$0.name]?.localClientIDs.count ?? 0) }
    }

    private func forEachLocallySubscribedTopic(_ body: (Topic, Set<UInt64>) -> Void) {
        for (kind, names) in subscribersByKindAndName {
            for (name, subscribers) in names where !subscribers.localClientIDs.isEmpty {
                body(Topic(kind: kind, name: name), subscribers.localClientIDs)
            }
        }
    }

    private mutating func updateSubscribers(_ topic: Topic, _ change: (inout Subscribers) -> Void) {
        // Remove the entry while changing it, so that its set of clients is uniquely referenced and is not copied.
        var subscribers = subscribersByKindAndName[topic.kind]?.removeValue(forKey: topic.name) ?? Subscribers()
        let wasUsed = subscribers.count > 0
        let localBefore = subscribers.localClientIDs.count
        change(&subscribers)
        let isUsed = subscribers.count > 0
        if isUsed { subscribersByKindAndName[topic.kind, default: [:]][topic.name] = subscribers }
        if topic.kind == .pattern, isUsed != wasUsed {
            if isUsed { patternIndex.insert(topic.name) } else { patternIndex.remove(topic.name) }
        }
        guard subscribers.localClientIDs.count != localBefore else { return }
        locallySubscribedTopicCounts[topic.kind, default: 0] += subscribers.localClientIDs.count.signum() - localBefore.signum()
        invariant(locallySubscribedTopicCount(of: topic.kind) >= 0, "each topic with local subscribers is counted")
        topicsWithUnsentCounts?.insert(topic)
    }
}
