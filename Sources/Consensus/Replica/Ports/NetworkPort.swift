package import DecreePaxos
package import DecreeShardState

/// The network to the other nodes. It may lose, duplicate, delay and reorder messages, and never blocks.
package protocol NetworkPort: AnyObject {
    /// Sends a Paxos message to the replica of `shard` on the node `envelope.to.node`.
    func send(_ envelope: Envelope, shard: ShardID)
    /// Sends a message that is not part of Paxos, such as a command or its answer, to `shard` on `node`. Messages stay in order while one
    /// connection lasts.
    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID)
    /// Sends the buffered messages now, instead of at the end of the event loop's iteration.
    func flush()
}
