package import DecreePaxos

/// The lengths of one shard's queues on one node. Each queue has a limit, and all are empty while the shard is idle.
package struct ShardQueueLengths: Hashable, Sendable {
    package var queuedProposals: Int = 0
    package var queuedProposalBytes: Int = 0
    package var readsWaitingAtReplica: Int = 0
    package var ledgerReadsForPeers: Int = 0
    package var unansweredClientWrites: Int = 0
    package var unansweredClientReads: Int = 0
    package var pendingLocalReads: Int = 0
    package var commandsAwaitingFeatureLevel: Int = 0
    package var leaderHandoverWaiters: Int = 0
    /// Open requests of peers and operators for snapshots and their chunks.
    package var snapshotRequests: Int = 0
    /// Queued messages between this node's replica and the component that sends this node's commands (`ClientPort`), in both directions.
    package var loopbackMessages: Int = 0
    package var paxosQueueLengths: GroupLoad = .none

    package static let empty = ShardQueueLengths()
}

extension ShardQueueLengths {
    /// The queue lengths on a node that has no replica of the shard, and only forwards commands to it.
    package init(of client: any ClientPort) {
        self.init(unansweredClientWrites: client.unansweredWriteCount, unansweredClientReads: client.unansweredQueryCount)
    }
}
