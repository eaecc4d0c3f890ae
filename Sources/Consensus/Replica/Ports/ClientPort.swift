import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// Executes the commands of this node's clients on one shard, wherever that shard's replicas are.
package protocol CommandExecutor: AnyObject {
    /// Whether this node is known to apply the shard's log. If so, it gets its commands' outcomes from its own table, not from the leader.
    var hasLocalTable: Bool { get }
    /// The commands that are held up in this shard, for `DECREE WAITS`. It lists only those that this node knows of on this thread.
    var waitingCommands: [WaitingCommand] { get }

    /// Runs a command, and calls `completion` with its reply. The writes of one connection take effect in their order. With `isLocal`, a
    /// read may come from this node's table, with bounded staleness.
    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    /// Returns the table for linearizable reads on the caller's thread, or nil unless this node's replica has a `ReadPermit`. That is
    /// checked only now, so the result must not be used for requests that arrive later.
    func tableForInlineReads() -> PermittedTable?
    /// Runs a short read-only script on the caller's thread, and returns its linearizable answer. Returns nil, with no effect, if the
    /// script has to take the usual path instead.
    func answerInline(_ procedure: Procedure) -> InlineAnswer?
    func setKeyChangeReporting(_ isWanted: Bool)
    func administer(_ task: ShardOperatorTask, completion: @escaping (AdministrationReply) -> Void)
}

extension CommandExecutor {
    /// Runs a command that the node issues itself, and that belongs to no client's connection.
    package func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        execute(command, isLocal: isLocal, connection: .nodeInternal, completion: completion)
    }

    package func tableForInlineReads() -> PermittedTable? { nil }
    package func answerInline(_ procedure: Procedure) -> InlineAnswer? { nil }
}

/// The component that sends this node's commands to a shard's leader, retries them, and answers each one once. It is the shard's *client*,
/// as opposed to a Redis client. The module `Routing` implements it.
package protocol ClientPort: AnyObject {
    /// Creates a `ClientPort`. The last argument is the function with which it sends a message to any node, including this one.
    typealias Factory = (ShardServer.Settings, any TimingPort, @escaping (ServiceMessage, NodeID) -> Void) -> any ClientPort

    var featureLevel: FeatureLevel { get }
    var forwardedReadCount: Int { get }
    /// This node's writes that are in the log, but wait there for locked keys.
    var waitingCommands: [WaitingCommand] { get }
    /// Called with the changed keys while `setKeyChangeSubscription` is on. The argument is nil if any key may have changed.
    var onKeysChanged: (KeyChanges?) -> Void { get set }
    var nextTickAt: Instant { get }
    var unansweredWriteCount: Int { get }
    var unansweredQueryCount: Int { get }
    var commandsAwaitingFeatureLevel: Int { get }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    func received(_ message: ServiceMessage, from node: NodeID)
    /// Adopts changed settings: the peers, or the key ranges that move to other shards.
    func updateSettings(_ settings: ShardServer.Settings)
    func raiseFeatureLevel(to level: FeatureLevel)
    /// Updates the known leader and the read lease from the status of this node's replica. If the node has no replica (`status` is nil), or
    /// the replica is not a member, asks the peers who leads.
    func learnLeaderFromStatus(_ status: GroupStatus?)
    /// Sets whether the client subscribes to a peer's reports of changed keys. A node needs that if it does not apply the shard's log.
    func setKeyChangeSubscription(_ isWanted: Bool)
    /// The messages that were on their way to `node` may be lost.
    func streamClosed(to node: NodeID)
    func tick()
    /// Sends the writes that were held back so that several could share one log entry.
    func flushBatchedWrites()
}
