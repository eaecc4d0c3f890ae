package import NIOCore

/// The limits on the Pub/Sub data that a node buffers for one peer, and has in flight to it.
package struct PubSubLimits: Sendable {
    /// The limit on the bytes of Pub/Sub batches that one peer has not acknowledged. Beyond it, the oldest are dropped. A batch that waits
    /// for several peers is stored only once.
    package var backlogBytesMax: Int = 64 << 20
    /// While a peer is unreachable, the batches of messages that have waited for it longer than this are dropped.
    package var backlogAgeMax: TimeAmount = .seconds(30)
    /// The most Pub/Sub bytes in flight to one peer. The limit is needed because Paxos messages use the same connection, and would be
    /// delayed behind them.
    package var sendWindowBytes: Int = 8 << 20
    /// The limit on the memory for the names of channels whose messages to a peer were dropped. Beyond it, the peer is told that any
    /// channel may have lost messages.
    package var lossReportBytesMax: Int = 256 << 10

    package init() {}
}
