import DecreeCommands
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// The interface through which the gateway, which speaks Redis's protocol, executes commands. For each command, the service finds the shard
/// and its leader, retries as needed, and answers once. Confined to the thread of the gateway's event loop.
package protocol CommandService: AnyObject {
    /// Executes the request. Returns its shard's index in the cluster's list of shards, or nil if it concerns several shards or none.
    /// `completion` is called exactly once, on the same thread, perhaps before this returns.
    @discardableResult func execute(_ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
        -> Int?
    /// Executes consecutive reads, or consecutive writes, of one pipeline. No command overtakes an earlier one in a shard that both use.
    func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID)
    /// Checks whether this node has a `ReadPermit` to read the key's shard locally, and caches the result in `checked`. Does nothing
    /// if `checked` already holds the result for that shard. Sets `checked` to nil if no shard owns the key.
    func updateCachedPermitCheck(of key: Key, _ checked: inout CachedPermitCheck?)
    /// Answers a short read-only script or transaction synchronously, and also returns its shard's index in the cluster's list of shards.
    /// Returns nil if it has to take the normal, asynchronous path (see `CommandExecutor`).
    func answerInline(_ procedure: Procedure) -> (answer: InlineAnswer, shard: Int)?
    /// Carries out an operator's request. `completion` is called exactly once, on the same thread, perhaps before this returns.
    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void)
    func clientAddress(ofNode name: String) -> Address?
    func shardPlacement(of keys: [Key]) -> KeyPlacement
    var transactionCounts: CrossShardTransactionCounts { get }
    /// The commands that are waiting in this event loop's coordinator and shards, for `DECREE WAITS`.
    var waitingCommands: [WaitingCommand] { get }
    /// Whether this node is known to keep its own copy of the data of the key's shard.
    func hasLocalTable(for key: [UInt8]) -> Bool
    var shardCount: Int { get }
    /// The minimum, over all shards, of how many nodes besides the leader have a write on disk once it is acknowledged.
    var guaranteedFollowerAckCount: Int { get }
    /// Sets whether the shards report their changed keys to this node, for client-side caching and keyspace notifications.
    func setKeyChangeReporting(_ isWanted: Bool)
    /// A JSON document that describes the node, its replicas and its peers, as the node sees them.
    func statusJSON(completion: @escaping (String) -> Void)
    /// The fields of `INFO` as name and value, in order, by section.
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
    func resetStatistics()
}

extension CommandService {
    package func updateCachedPermitCheck(of key: Key, _ checked: inout CachedPermitCheck?) {}
    package func answerInline(_ procedure: Procedure) -> (answer: InlineAnswer, shard: Int)? { nil }
    package var transactionCounts: CrossShardTransactionCounts { CrossShardTransactionCounts() }
    package var waitingCommands: [WaitingCommand] { [] }
    package func resetStatistics() {}
    package func clientAddress(ofNode name: String) -> Address? { nil }

    /// Executes a request that comes from the node itself, and not from a client's connection.
    @discardableResult package func execute(_ request: ServiceRequest, completion: @escaping (ServiceReply) -> Void) -> Int? {
        execute(request, connection: .nodeInternal, completion: completion)
    }

    /// Sends each command on its own, without batching. That keeps their order if none spans several shards, since each shard executes its
    /// commands in the order in which they were sent.
    package func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID) {
        executeWithoutBatching(commands, connection: connection)
    }

    func executeWithoutBatching(_ commands: [PipelinedCommand], connection: ConnectionID) {
        for (command, completion) in commands { execute(.command(command), connection: connection, completion: completion) }
    }

    /// Whether the command is a read that involves at most one shard, and so needs no transaction coordinator.
    package func isSingleShardRead(_ command: Command) -> Bool {
        guard case .query = command else { return false }
        guard shardCount > 1, case .several(let keys) = command.keys else { return true }
        return shardPlacement(of: keys) != .severalShards
    }
}

package typealias PipelinedCommand = (command: Command, completion: (ServiceReply) -> Void)

package enum KeyPlacement: Hashable, Sendable {
    case oneShard
    case severalShards
    case keyWithoutShard(ServiceFailure)
}

extension ServiceReply {
    /// The reply of a script or transaction that has stopped, without any effect, because it needs a key of another shard. The value is an
    /// encoded `ProcedureReply`, whose leading 0 says that nothing, such as a Pub/Sub message, is attached.
    package static let procedureNeedsOtherShard: ServiceReply = .outcome(.value([0] + Procedure.needsOtherShardReply))
}

package enum ServiceRequest: Hashable, Sendable {
    case command(Command)
    /// Runs a script or transaction across shards, after its first attempt in one shard has found that it needs another shard's key.
    case crossShardProcedure(Procedure)
    /// A read that this node's own replica answers, without asking the leader. The answer can be stale, up to a configured limit.
    case localReplicaQuery(Query)
    /// A page of `SCAN` over all shards. The cursor is opaque and starts at 0.
    case scan(cursor: UInt64, count: Int, pattern: [UInt8]?, isLocal: Bool, kind: KeyKind? = nil, in: Database = .first)
    /// The number of keys in all shards.
    case totalKeyCount(isLocal: Bool, in: Database = .first)
    /// The statistics for `INFO keyspace`, summed over all shards. They come from this node's own replicas where it has any.
    case keyspaceStatistics
    case randomKey(isLocal: Bool, in: Database = .first)
}
