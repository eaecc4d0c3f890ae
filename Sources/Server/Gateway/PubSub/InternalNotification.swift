import DecreeRows
package import DecreeShardState

/// An internal notification from one node to the others. It is sent as a Pub/Sub message on a shard channel whose name is not valid UTF-8,
/// which is the form that release 0.7.0 expects.
package enum InternalNotification: String {
    /// Shares Sentinel state, such as the primary of each client host. The payload is a `SentinelMessage`.
    case sentinelStateUpdate = "sentinel-hosts"
    /// Tells the other nodes to reload the ACL users, because a command such as `ACL SETUSER` has changed them.
    case users

    private static let channelPrefix: Bytes = [0xFF] + "decree:".utf8

    init?(_ publication: Publication) {
        guard publication.isSharded, publication.channel.starts(with: Self.channelPrefix) else { return nil }
        self.init(rawValue: String(decoding: publication.channel.dropFirst(Self.channelPrefix.count), as: UTF8.self))
    }

    package func makeBroadcast(_ payload: [UInt8] = []) -> Broadcast {
        .published(Publication(channel: Self.channelPrefix + rawValue.utf8, payload: payload, isSharded: true))
    }
}
