package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// One shard, as the clients of this node see it.
package protocol CommandExecutor: AnyObject {
    /// A feature level that the group is known to have reached; 0 if this node knows none.
    var featureLevel: UInt16 { get }
    /// Whether this node is known to apply the shard's log. If so, it gets its commands' outcomes from its own table, and not from the
    /// leader.
    var hasTable: Bool { get }
    /// The commands that wait in this shard, as far as this node and this thread know.
    var waits: [Wait] { get }

    /// Runs a command, and calls `completion` with its reply. The writes of one connection take effect in their order. With `isLocal`, a
    /// read may come from this node's table, with bounded staleness.
    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    /// Returns the table for inline linearizable reads, or nil unless this node's replica holds a lease. The result is valid only for
    /// requests that have arrived before the call.
    func leasedTable() -> LeasedTable?
    /// Runs a short script that only reads on this thread, and returns its linearizable answer. Returns nil, with no effect, if the script
    /// can't be answered inline.
    func answerInline(_ procedure: Procedure) -> Outcome?
    func reportChanges(_ isWanted: Bool)
    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void)
}

extension CommandExecutor {
    /// Runs a command that the node issues itself, and that belongs to no client's connection.
    package func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        execute(command, isLocal: isLocal, connection: .node, completion: completion)
    }

    package func leasedTable() -> LeasedTable? { nil }
    package func answerInline(_ procedure: Procedure) -> Outcome? { nil }
}

/// This node's client of a shard: it sends commands to the leader, retries, and answers each one once. `Routing` implements it.
package protocol ClientPort: AnyObject {
    /// Makes the client. Its last argument sends a message to any node, which may be this one.
    typealias Factory = (ShardServer.Settings, any TimingPort, @escaping (ServiceMessage, NodeID) -> Void) -> any ClientPort

    /// A level that the group is known to have reached.
    var featureLevel: FeatureLevel { get }
    /// How many reads of this node's connections have gone to a leader on another node.
    var forwardedReadCount: Int { get }
    /// This node's writes that wait in the log.
    var waits: [Wait] { get }
    /// Called with the changed keys while `watchChanges` is on. The argument is nil if any key may have changed.
    var onChanges: (KeyChanges?) -> Void { get set }
    /// The next moment at which `tick` has something to do.
    var deadline: Instant { get }
    var writeCount: Int { get }
    var queryCount: Int { get }
    var awaitingLevelCount: Int { get }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    func received(_ message: ServiceMessage, from node: NodeID)
    /// Adopts changed settings: the peers, or the key ranges that move to other shards.
    func updateSettings(_ settings: ShardServer.Settings)
    func raiseLevel(to level: FeatureLevel)
    /// Learns the leader and the read lease from the status of this node's replica. If the node has no replica, or one that is not a
    /// member, the client also asks the peers.
    func followReplicaStatus(_ status: GroupStatus?)
    /// Sets whether the client subscribes to a peer's reports of changed keys. A node needs that if it does not apply the shard's log.
    func watchChanges(_ isWanted: Bool)
    func tick()
    /// Sends the writes that were held back so that several could share one log entry.
    func flush()
}
