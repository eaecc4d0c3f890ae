package import KeyValue

/// Serves a gateway: takes any command for any keys, finds the shard and its leader, retries, and answers once. Confined to one thread, the
/// gateway's event loop.
package protocol CommandService: AnyObject {
    /// `completion` is called exactly once, on the same thread, perhaps before this returns.
    /// Commands whose keys lie in several shards are split where `Command` allows it (getMany, exists, delete).
    /// Returns the ordinal of the command's shard; nil if it concerns several or none.
    @discardableResult func execute(_ request: ServiceRequest, completion: @escaping (ServiceReply) -> Void) -> Int?
    /// `completion` is called exactly once, on the same thread, perhaps before this returns.
    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void)
    /// Why keys can't be used together in one atomic command; nil if they can.
    func refusal(ofTogether keys: [[UInt8]]) -> ServiceFailure?
    var shardCount: Int { get }
    /// On how many other nodes each write is durable at least when it is answered.
    var replicasOfEachWrite: Int { get }
    /// Whether the shards have to say which keys change.
    func reportChanges(_ isWanted: Bool)
    /// A JSON document that describes the node, its replicas and its peers, as the node sees them.
    func statusJSON(completion: @escaping (String) -> Void)
    /// The fields of `INFO` as name and value, in order, by section.
    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void)
}

package enum ServiceRequest: Hashable, Sendable {
    case command(Command)
    /// Any read command, answered from this datacenter's own table with bounded staleness.
    case localQuery(Query)
    /// A page of `SCAN` over all shards. The cursor is opaque and starts at 0.
    case scan(cursor: UInt64, count: Int, pattern: [UInt8]?, isLocal: Bool, kind: KeyKind? = nil, in: Database = .first)
    /// The number of keys in all shards.
    case count(isLocal: Bool, in: Database = .first)
    /// The same for each database, as this datacenter's own tables have it.
    case databaseSizes
    /// A random key of any shard.
    case randomKey(isLocal: Bool, in: Database = .first)
}

package enum ServiceReply: Hashable, Sendable {
    case outcome(Outcome)
    case failed(ServiceFailure)
}

/// Why there is no outcome. `isDefinite` says that the command has not been applied and never will be.
package enum ServiceFailure: Hashable, Sendable {
    /// No shard owns the key. The text names the shards and their ranges.
    case noShard(String)
    /// The keys of an atomic command lie in several shards.
    case crossShard(String)
    /// Nothing happened: no leader was reached in time.
    case unavailable(String)
    /// The command may have been applied: a leader received it, and no answer came in time.
    case indeterminate(String)
    /// Nothing happened: a limit has been reached.
    case busy(String)
    /// Nothing happened: the disks have no room.
    case diskFull(String)
    /// Nothing happened: the command, or the answer to a read, is larger than a message between nodes may be.
    case tooLarge(String)
    /// The table is older than a local read allows.
    case stale(String)

    package var isDefinite: Bool {
        if case .indeterminate = self { false } else { true }
    }
}
