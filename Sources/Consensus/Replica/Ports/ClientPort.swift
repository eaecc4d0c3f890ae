package import DecreeCommands
package import DecreePaxos
package import DecreeRows
package import DecreeShardState

/// One shard, as the clients of this node see it.
package protocol CommandExecutor: AnyObject {
    /// A feature level that the group is known to have reached; 0 if this node knows none.
    var featureLevel: UInt16 { get }
    /// Whether this node is known to apply the shard's log. It then gets its outcomes without a message.
    var hasTable: Bool { get }
    /// What waits in this shard, as far as this node and this thread know.
    var waits: [Wait] { get }

    /// The writes of one connection take effect in their order.
    func execute(_ command: Command, isLocal: Bool, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    /// Nil unless this node's replica holds a lease. The result serves only requests that have arrived before the call.
    func leasedTable() -> LeasedTable?
    /// A linearizable answer to a script that is a short read, if this thread can give it at once. Nothing has happened otherwise.
    func answerInline(_ procedure: Procedure) -> Outcome?
    func reportChanges(_ isWanted: Bool)
    func administer(_ task: ShardTask, completion: @escaping (AdministrationReply) -> Void)
}

extension CommandExecutor {
    /// For a command of the node itself.
    package func execute(_ command: Command, isLocal: Bool, completion: @escaping (ServiceReply) -> Void) {
        execute(command, isLocal: isLocal, connection: .node, completion: completion)
    }

    package func leasedTable() -> LeasedTable? { nil }
    package func answerInline(_ procedure: Procedure) -> Outcome? { nil }
}

/// This node's client of a shard: it sends commands to the leader, retries, and answers each one once. `Routing` implements it.
package protocol ClientPort: AnyObject {
    /// The closure sends a message to any node, which may be this one.
    typealias Factory = (ShardServer.Settings, any TimingPort, @escaping (ServiceMessage, NodeID) -> Void) -> any ClientPort

    /// A level that the group is known to have reached.
    var featureLevel: FeatureLevel { get }
    /// How many reads of this node's connections have gone to a leader on another node.
    var forwardedReadCount: Int { get }
    /// This node's writes that wait in the log.
    var waits: [Wait] { get }
    /// Called for the changes that `watchChanges` has asked for. Nil if any key may have changed.
    var onChanges: (KeyChanges?) -> Void { get set }
    /// The next moment at which `tick` has something to do.
    var deadline: Instant { get }
    var writeCount: Int { get }
    var queryCount: Int { get }
    var awaitingLevelCount: Int { get }

    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
    func received(_ message: ServiceMessage, from node: NodeID)
    /// Switches to other peers, or other ranges that leave the shard.
    func use(_ settings: ShardServer.Settings)
    func raiseLevel(to level: FeatureLevel)
    /// Takes the leader and the read lease from this node's replica. Unless the node has one that is a member, the client also asks the peers.
    func follow(_ status: GroupStatus?)
    /// Whether a peer has to report changed keys, because this node does not apply the shard's log.
    func watchChanges(_ isWanted: Bool)
    func tick()
    /// Sends the writes that have waited for neighbours to share an entry with.
    func flush()
}
