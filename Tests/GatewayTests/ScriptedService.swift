import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState

/// A service with keys and values in memory. It answers immediately, or when the test tells it to, in the order that the test chooses.
final class ScriptedService: CommandService, InlineTable {
    /// All requests, in the order in which they arrived.
    private(set) var requests: [ServiceRequest] = []
    var answersAtOnce = true
    /// Replies for the next commands, which are then not executed.
    var replies: [ServiceReply] = []
    private var table = ReferenceTable()
    private var waiting: [(request: ServiceRequest, completion: (ServiceReply) -> Void)] = []

    private static let session = SessionID(node: 1, random: 1)

    init() { _ = outcome(of: .openSession(timeToLive: .max)) }

    var waitingCount: Int { waiting.count }

    var keyCount: Int { table.rows.rows.count }

    func execute(_ request: ServiceRequest, connection: ConnectionID, completion: @escaping (ServiceReply) -> Void) -> Int? {
        requests.append(request)
        if answersAtOnce { completion(reply(to: request)) } else { waiting.append((request, completion)) }
        return shard
    }

    /// The shard that the next requests go to.
    var shard = 0

    /// Whether reads are answered inline, without a request.
    var hasLease = false

    /// If set, reads are answered inline, and wait for this round.
    var round: ReadConfirmation?
    var inlineScriptOutcome: Outcome?
    private(set) var leaseCheckCount = 0
    private(set) var lentCount = 0

    func updateCachedPermitCheck(of key: Key, _ checked: inout CachedPermitCheck?) {
        guard checked == nil else { return }
        leaseCheckCount += 1
        var table = PermittedTable(table: self, readRequirements: InlineReadRequirements(), featureLevel: .newest)
        table.confirmation = round
        checked = CachedPermitCheck(routerExecutorIndex: 0, shardOrdinal: 0, localTable: hasLease || round != nil ? table : nil)
    }

    func answerInline(_ procedure: Procedure) -> (answer: InlineAnswer, shard: Int)? {
        inlineScriptOutcome.map { (InlineAnswer(outcome: $0, confirmation: round), 0) }
    }

    func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? { outcome(of: query) }

    func withStringValue(of key: Key, at point: InlineReadRequirements, to body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        guard case .value(let value) = outcome(of: .get(key: key)), value?.count ?? 0 <= InlineReadRequirements.borrowedValueBytesMax else {
            return false
        }
        lentCount += 1
        if let value { value.withUnsafeBytes(body) } else { body(nil) }
        return true
    }

    /// Executes one of the waiting requests and answers it.
    func answer(_ index: Int = 0) {
        let (request, completion) = waiting.remove(at: index)
        completion(reply(to: request))
    }

    /// Executes all waiting requests in order, then answers them in reverse order.
    func answerAllBackwards() {
        let answers = waiting.map { ($0.completion, reply(to: $0.request)) }
        waiting = []
        for (completion, reply) in answers.reversed() { completion(reply) }
    }

    /// The administrative requests so far, and the reply to each.
    private(set) var administered: [AdministrationRequest] = []
    var administrationReply = AdministrationReply.done

    func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void) {
        administered.append(request)
        completion(administrationReply)
    }

    /// Whether each first letter of a key has a shard of its own.
    var hasShardForEachLetter = false
    func shardPlacement(of keys: [[UInt8]]) -> KeyPlacement {
        hasShardForEachLetter && Set(keys.map(\.first)).count > 1 ? .severalShards : .oneShard
    }
    var isWitness = false
    func hasLocalTable(for key: [UInt8]) -> Bool { !isWitness }
    var shardCount = 1
    let guaranteedFollowerAckCount = 1

    private(set) var reportsChanges = false
    func setKeyChangeReporting(_ isWanted: Bool) { reportsChanges = isWanted }

    func statusJSON(completion: @escaping (String) -> Void) { completion(#"{"node":"n1"}"#) }

    func info(completion: @escaping ([(section: String, fields: [(String, String)])]) -> Void) {
        completion([("Shards", [("shard1", "leader=n1")])])
    }

    private func reply(to request: ServiceRequest) -> ServiceReply {
        if !replies.isEmpty { return replies.removeFirst() }
        switch request {
        case .command(.query(let query)), .localReplicaQuery(let query): return .outcome(outcome(of: query))
        case .command(.mutation(let mutation)): return .outcome(outcome(of: mutation))
        case .crossShardProcedure: return .failed(.unavailable("the script uses a key of another shard"))
        case .scan(let cursor, let count, let pattern, _, let kind, let database):
            return .outcome(page(after: Int(cursor), count, pattern, kind, in: database))
        case .totalKeyCount(_, let database): return .outcome(.integer(sizes[Int(database.number)]))
        case .keyspaceStatistics: return .outcome(outcome(of: .keyCounts))
        case .randomKey(_, let database):
            return .outcome(.value(table.rows.rows.first { Database(of: $0.key) == database }.map { Database.name(of: $0.key) }))
        }
    }

    /// Counts keys, not row ids. Handles only patterns that consist of a prefix and `*`.
    private func page(after: Int, _ count: Int, _ pattern: [UInt8]?, _ kind: KeyKind?, in database: Database) -> Outcome {
        let rows = table.rows.rows.dropFirst(after).prefix(count)
        let prefix = pattern.map { Array($0.dropLast()) } ?? []
        let next = after + rows.count
        let found = rows.filter {
            $0.key.starts(with: prefix) && (kind ?? KeyKind($0.kind)) == KeyKind($0.kind) && Database(of: $0.key) == database
        }
        return .page(next: next >= keyCount ? 0 : UInt64(next), keys: found.map { Database.name(of: $0.key) })
    }

    private var sizes: [Int64] {
        guard case .integers(let sizes) = outcome(of: .databaseSizes) else { preconditionFailure("there are sizes") }
        return sizes.map { $0 ?? 0 }
    }

    private func outcome(of query: Query) -> Outcome {
        guard let outcome = try? table.answer(query) else { preconditionFailure("rows in memory can be read") }
        return outcome
    }

    private func outcome(of mutation: Mutation) -> Outcome {
        let slot = table.appliedUpTo + 1
        let command = SessionCommand(session: Self.session, sequence: slot, answeredBelow: slot, mutation: mutation)
        guard let outcome = try? table.apply(command, slot: slot, stamp: 0) else { preconditionFailure("rows in memory can be written") }
        return outcome
    }
}
