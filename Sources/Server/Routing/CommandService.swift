package import DecreeCommands
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// What a gateway needs to execute commands. The service takes a command for any keys, finds the shard and its leader, retries, and answers
/// once. Confined to one thread, the gateway's event loop.
package protocol CommandService: AnyObject {
    /// Executes the request, and returns the ordinal of its shard, or nil if it concerns several shards or none. `completion` is called
    /// exactly once, on the same thread, perhaps before this returns.
    @discardableResult func execute(_ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
        -> Int?
    /// Executes consecutive reads, or consecutive writes, of one pipeline. No command overtakes an earlier one in a shard that both use.
    func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID)
    /// Checks the lease of the key's shard, and stores the result in `checked`. Does nothing if `checked` already holds the result for that
    /// shard. Sets `checked` to nil if no shard owns the key.
    func checkLease(of key: Key, _ checked: inout CheckedLease?)
    /// Answers a short read-only procedure on this thread, and also returns its shard's ordinal. Returns nil if that is not possible (see
    /// `CommandExecutor.answerInline`).
    func answerInline(_ procedure: Procedure) -> (outcome: Outcome, shard: Int)?
    /// `completion` is called exactly once, on the same thread, perhaps before this returns.
    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void)
    /// Returns the address at which the named node accepts clients, or nil if the cluster has no such node.
    func clientAddress(ofNode name: String) -> Address?
    func placement(of keys: [Key]) -> KeyPlacement
    var transactionCounts: TransactionCounts { get }
    /// The commands that are waiting in this event loop's coordinator and shards, for `DECREE WAITS`.
    var waits: [Wait] { get }
    /// Returns a feature level that the key's shard is known to have reached, or 0 if this node knows none. Without a key, it returns that
    /// of the first shard.
    func featureLevel(of key: [UInt8]?) -> UInt16
    /// Whether this node is known to apply the log of the key's shard to a table of its own.
    func hasTable(for key: [UInt8]) -> Bool
    var shardCount: Int { get }
    /// How many nodes besides the leader are guaranteed to have an acknowledged write on disk, in any shard.
    var guaranteedReplicaCount: Int { get }
    /// Turns the shards' reports of changed keys on or off.
    func reportChanges(_ isWanted: Bool)
    /// A JSON document that describes the node, its replicas and its peers, as the node sees them.
    func statusJSON(completion: @escaping (String) -> Void)
    /// The fields of `INFO` as name and value, in order, by section.
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
    /// Resets the cumulative counters of `INFO` to 0.
    func resetStatistics()
}

extension CommandService {
    package func checkLease(of key: Key, _ checked: inout CheckedLease?) {}
    package func answerInline(_ procedure: Procedure) -> (outcome: Outcome, shard: Int)? { nil }
    package var transactionCounts: TransactionCounts { TransactionCounts() }
    package var waits: [Wait] { [] }
    package func resetStatistics() {}
    package func clientAddress(ofNode name: String) -> Address? { nil }

    /// Executes a request that comes from the node itself, and not from a client's connection.
    @discardableResult package func execute(_ request: ServiceRequest, completion: @escaping (ServiceReply) -> Void) -> Int? {
        execute(request, connection: .node, completion: completion)
    }

    /// Sends the commands one by one. That is enough without a coordinator, since each shard keeps their order.
    package func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID) { executeEach(commands, connection: connection) }

    func executeEach(_ commands: [PipelinedCommand], connection: ConnectionID) {
        for (command, completion) in commands { execute(.command(command), connection: connection, completion: completion) }
    }

    /// Whether the command only reads, and needs no coordinator.
    package func isPlainRead(_ command: Command) -> Bool {
        guard case .query = command else { return false }
        guard shardCount > 1, case .several(let keys) = command.keys else { return true }
        return placement(of: keys) != .severalShards
    }
}

package typealias PipelinedCommand = (command: Command, completion: (ServiceReply) -> Void)

package enum KeyPlacement: Hashable, Sendable {
    case oneShard
    case severalShards
    case unowned(ServiceFailure)
}

extension ServiceReply {
    /// The reply when a procedure has stopped, without any effect, because it needs a key of another shard. It is encoded as a
    /// `ProcedureReply` without notes.
    package static let needsOtherShard: ServiceReply = .outcome(.value([0] + Procedure.needsOtherShardReply))
}

package enum ServiceRequest: Hashable, Sendable {
    case command(Command)
    /// Has the coordinator run a procedure whose first attempt was answered with `ServiceReply.needsOtherShard`.
    case needsOtherShard(Procedure)
    /// Any read command, answered from this datacenter's own table with bounded staleness.
    case localQuery(Query)
    /// A page of `SCAN` over all shards. The cursor is opaque and starts at 0.
    case scan(cursor: UInt64, count: Int, pattern: [UInt8]?, isLocal: Bool, kind: KeyKind? = nil, in: Database = .first)
    /// The number of keys in all shards.
    case count(isLocal: Bool, in: Database = .first)
    /// The `KeyCounts` of all shards, as this datacenter's own tables have them.
    case keyCounts
    /// A random key of any shard.
    case randomKey(isLocal: Bool, in: Database = .first)
}
