package import DecreePaxos

/// The lengths of one shard's queues on one node. Each queue has a limit, and all are empty while the shard is idle.
package struct ShardLoad: Hashable, Sendable {
    package var proposals: Int = 0
    package var proposalBytes: Int = 0
    package var reads: Int = 0
    package var ledgerReads: Int = 0
    package var writes: Int = 0
    package var queries: Int = 0
    package var localReads: Int = 0
    /// Commands that wait for the group to raise its feature level.
    package var awaitingLevel: Int = 0
    package var handovers: Int = 0
    /// Open requests of peers and operators for snapshots and their chunks.
    package var snapshots: Int = 0
    /// Queued messages between this node's replica and the component that sends this node's commands (`ClientPort`), in both directions.
    package var loopback: Int = 0
    package var group: GroupLoad = .none

    package static let none = ShardLoad()
}

extension ShardLoad {
    /// The queue lengths on a node that has no replica of the shard, and only forwards commands to it.
    package init(of client: any ClientPort) { self.init(writes: client.writeCount, queries: client.queryCount) }
}
