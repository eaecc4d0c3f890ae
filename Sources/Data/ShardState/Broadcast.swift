/// A message from one node to the gateways of other nodes. It belongs to no shard, is not stored, and may be lost.
package enum Broadcast: Hashable, Sendable {
    case published(Publication)
    /// The source of a script that a client has sent.
    case script([UInt8])
    /// `SCRIPT FLUSH`
    case scriptsFlushed
    /// `SCRIPT KILL`
    case scriptsKilled
    /// A `PubSubPacket`, for one node that supports feature level 4.
    case pubSub([UInt8])
}

/// A message that a client has published.
package struct Publication: Hashable, Sendable {
    package let channel: [UInt8]
    package let payload: [UInt8]
    /// Whether it goes to `SSUBSCRIBE` subscribers instead of `SUBSCRIBE` subscribers. Neither kind gets the other's messages.
    package let isSharded: Bool

    package init(channel: [UInt8], payload: [UInt8], isSharded: Bool = false) {
        self.channel = channel
        self.payload = payload
        self.isSharded = isSharded
    }
}
