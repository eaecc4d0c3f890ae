package import DecreeCommands
package import DecreeReplica
package import DecreeRows
package import DecreeShardState
package import DecreeSharding

/// Serves a gateway: takes any command for any keys, finds the shard and its leader, retries, and answers once. Confined to one thread, the
/// gateway's event loop.
package protocol CommandService: AnyObject {
    /// `completion` is called exactly once, on the same thread, perhaps before this returns. Returns the ordinal of the command's shard; nil if it concerns several or none.
    @discardableResult func execute(_ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void)
        -> Int?
    /// Takes neighbouring reads, or neighbouring writes, of one pipeline. None overtakes an earlier one in a shard that both use.
    func execute(inOrder commands: [PipelinedCommand], connection: ConnectionID)
    /// Checks the lease of the key's shard, unless `checked` is of that shard already. It becomes nil if no shard owns the key.
    func checkLease(of key: Key, _ checked: inout CheckedLease?)
    /// What `CommandExecutor.answerInline` gives for the procedure's shard, and that shard's ordinal.
    func answerInline(_ procedure: Procedure) -> (outcome: Outcome, shard: Int)?
    /// `completion` is called exactly once, on the same thread, perhaps before this returns.
    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void)
    /// Nil unless the cluster has a node of this name.
    func clientAddress(ofNode name: String) -> Address?
    func placement(of keys: [Key]) -> KeyPlacement
    var transactionCounts: TransactionCounts { get }
    /// What waits in this event loop's coordinator and shards.
    var waits: [Wait] { get }
    /// A feature level that the shard of this key is known to have reached; 0 if this node knows none. Without a key, that of the first shard.
    func featureLevel(of key: [UInt8]?) -> UInt16
    /// `CommandExecutor.hasTable` for the shard of this key.
    func hasTable(for key: [UInt8]) -> Bool
    var shardCount: Int { get }
    /// The least number of other nodes on which an answered write is durable.
    var replicasOfEachWrite: Int { get }
    /// Whether the shards have to report changed keys.
    func reportChanges(_ isWanted: Bool)
    /// A JSON document that describes the node, its replicas and its peers, as the node sees them.
    func statusJSON(completion: @escaping (String) -> Void)
    /// The fields of `INFO` as name and value, in order, by section.
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
    /// Sets the totals among these fields to 0.
    func resetStatistics()
}

extension CommandService {
    package func checkLease(of key: Key, _ checked: inout CheckedLease?) {}
    package func answerInline(_ procedure: Procedure) -> (outcome: Outcome, shard: Int)? { nil }
    package var transactionCounts: TransactionCounts { TransactionCounts() }
    package var waits: [Wait] { [] }
    package func resetStatistics() {}
    package func clientAddress(ofNode name: String) -> Address? { nil }

    /// For a request of the node itself.
    @discardableResult package func execute(_ request: ServiceRequest, completion: @escaping (ServiceReply) -> Void) -> Int? {
        execute(request, connection: .node, completion: completion)
    }

    /// Without a coordinator, each shard gets the commands in their order.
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
    /// A procedure has needed a key of another shard, and has done nothing. It is a `ProcedureReply` without notes.
    package static let needsOtherShard: ServiceReply = .outcome(.value([0] + Procedure.needsOtherShardReply))
}

package enum ServiceRequest: Hashable, Sendable {
    case command(Command)
    /// A procedure that has been answered `ServiceReply.needsOtherShard`.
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
