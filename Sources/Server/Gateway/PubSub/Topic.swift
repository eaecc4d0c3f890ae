import DecreeRows
import DecreeScripting
import DecreeShardState

/// Something that a client can subscribe to: a channel, a shard channel or a pattern.
struct Topic: Hashable, Sendable {
    let kind: SubscriptionKind
    let name: Bytes

    private static let serverEventChannelPrefixes: [Bytes] = ["__keyspace@", "__keyevent@", "__redis__:"].map { Bytes($0.utf8) }

    /// Whether the topic is for events that each node generates for its own clients: keyspace notifications, cache invalidations and
    /// Sentinel events.
    var isForServerGeneratedEvents: Bool {
        Self.serverEventChannelPrefixes.contains { name.starts(with: $0) } || Publication(channel: name, payload: []).isSentinelEvent
    }
}

/// A channel or pattern with its number of subscribers, or with the amount by which that number has changed.
typealias TopicSubscriberCount = (topic: Topic, count: Int)

extension Publication {
    var topic: Topic { Topic(kind: isSharded ? .shardChannel : .channel, name: channel) }
}

extension Topic: ByteForm {
    var byteCount: Int { name.count + 3 }

    func write(to writer: inout ByteWriter) {
        writer.write(kind.rawValue)
        writer.write(counted: name)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        guard let kind = SubscriptionKind(rawValue: try reader.read()) else { throw .malformed("the kind of a subscription") }
        self.init(kind: kind, name: try reader.readCounted())
    }
}
