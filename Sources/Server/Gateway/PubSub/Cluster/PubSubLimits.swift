package import NIOCore

/// The limits of Pub/Sub between a node and one peer.
package struct PubSubLimits: Sendable {
    /// Beyond this many bytes without a receipt, the oldest batches are dropped. The backlogs of all peers share their memory.
    package var backlogBytesMax: Int = 64 << 20
    /// Older batches are dropped while no route to the peer works.
    package var backlogTimeMax: TimeAmount = .seconds(30)
    /// Further batches wait while this many bytes are in flight. The messages of replicas queue behind those on the same stream.
    package var windowBytes: Int = 8 << 20
    /// If the names of the channels with dropped messages take more, every channel counts as affected.
    package var lostChannelBytesMax: Int = 256 << 10

    package init() {}
}
