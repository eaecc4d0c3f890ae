package import DecreePaxos
package import DecreeShardState

/// The network to the other nodes. It may lose, duplicate, delay and reorder messages, and never blocks.
package protocol NetworkPort: AnyObject {
    /// Sends to the same shard's replica on `envelope.to.node`.
    func send(_ envelope: Envelope, shard: ShardID)
    /// Sends to the same shard's replica or client on `node`. Messages stay in order while one connection lasts.
    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID)
    /// Sends the buffered messages now, instead of at the end of the event loop's iteration.
    func flush()
}
