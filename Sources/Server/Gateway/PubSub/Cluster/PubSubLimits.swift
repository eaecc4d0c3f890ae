package import NIOCore

/// The limits of Pub/Sub between a node and one peer.
package struct PubSubLimits: Sendable {
    /// The limit on unconfirmed bytes for one peer. Beyond it, the oldest batches are dropped. The backlogs of all peers share the batches'
    /// memory.
    package var backlogBytesMax: Int = 64 << 20
    /// While no route to the peer works, batches older than this are dropped.
    package var backlogTimeMax: TimeAmount = .seconds(30)
    /// The send window: further batches wait while this many bytes are in flight. It is bounded because Paxos messages share the stream,
    /// and queue behind them.
    package var windowBytes: Int = 8 << 20
    /// The limit on the remembered names of channels whose messages were dropped. Beyond it, every channel counts as having lost messages.
    package var lostChannelBytesMax: Int = 256 << 10

    package init() {}
}
