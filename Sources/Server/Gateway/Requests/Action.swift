import DecreeCommands
import DecreeRESP
import DecreeRouting
import DecreeRows
import DecreeShardState
import DecreeSharding

/// A request that the shard's leader runs first, so that only its effects go into the log. It is a script, a function, or a command that is
/// too large or costly to be applied from the log by every replica.
struct ProcedureRequest {
    let arguments: CopiedArguments
    /// The source of the script that the request names by its hash.
    var scriptSource: Procedure.Source?
    let keys: [Key]
}

/// What the gateway has to do for a request. Large cases are boxed, so that an action is cheap to copy.
enum Action {
    /// A read. If the shard refuses it as too costly, it is resent for the leader to run like a script. `procedureFallback` holds the
    /// arguments for that case.
    indirect case query(ServiceRequest, ReplyForm, procedureFallback: CopiedArguments? = nil)
    indirect case mutation(Mutation, ReplyForm)
    indirect case blockingCommand(BlockingRequest)
    /// `WATCH`: fetches each key's version, which is the log position of its last write, for `EXEC` to compare.
    case watch([[UInt8]])
    indirect case executeTransaction(QueuedTransaction)
    indirect case changeSubscriptions(Gateway.SubscriptionChange, SubscriptionKind)
    indirect case publish(Publication)
    indirect case procedure(ProcedureRequest)
    /// `FUNCTION LOAD` or `FUNCTION RESTORE`: compiles and stores the libraries with these sources.
    case loadLibraries([Bytes], LibraryChange.Policy, repliesWithName: Bool)
    /// `KEYS`: collects all matching keys, page after page.
    case listMatchingKeys(pattern: [UInt8], Database)
    indirect case administration(AdministrationRequest)
    /// `DECREE RELAY`: forwards the connection's further bytes to another node's client port.
    indirect case relayConnection(to: Address)
    case reply(Reply)
    /// A reply that arrives later, for example from the other event loops for `CLIENT LIST`. With `closesConnection`, it is the last reply.
    case deferredReply(DeferredReply, closesConnection: Bool)
    /// A reply that is given only once the client's earlier writes are answered, as for `WAIT`.
    case replyAfterEarlierWrites(Reply)
    case replyAndClose(Reply)
    case closeWithoutReply

    init(_ command: Command, _ form: ReplyForm) {
        if case .mutation(let mutation) = command { self = .mutation(mutation, form) } else { self = .query(.command(command), form) }
    }

    /// Makes the action for a parsed command. With `isLocal` (after `READONLY`), a read is answered by this datacenter's replica, and not
    /// by the leader.
    init(_ parsed: ParsedCommand, isLocal: Bool) {
        func query(_ query: Query) -> ServiceRequest { isLocal ? .localReplicaQuery(query) : .command(.query(query)) }
        switch parsed {
        case .get(let key): self = .query(query(.get(key: key)), .value)
        case .read(let read, let form): self = .query(query(.read(read)), form)
        case .write(let write, let form): self = .mutation(.write(write), form)
        case .blocking(let inner, let blocking):
            self =
                inner.command.map { .blockingCommand(BlockingRequest(nonBlockingCommand: $0, replyForm: $1, blockingCondition: blocking)) }
                ?? Action(inner, isLocal: isLocal)
        case .keyspace(.scan(let cursor, let count, let pattern, let kind), let database, let form):
            self = .query(.scan(cursor: cursor, count: count, pattern: pattern, isLocal: isLocal, kind: kind, in: database), form)
        case .keyspace(.keys(let pattern), let database, _): self = .listMatchingKeys(pattern: pattern, database)
        case .keyspace(.count, let database, let form): self = .query(.totalKeyCount(isLocal: isLocal, in: database), form)
        case .keyspace(.randomKey, let database, let form): self = .query(.randomKey(isLocal: isLocal, in: database), form)
        case .reply(let reply): self = .reply(reply)
        }
    }

    static func error(_ text: String) -> Action { .reply(.error(text)) }

    var mayWrite: Bool {
        switch self {
        case .mutation, .blockingCommand, .executeTransaction, .procedure, .publish, .loadLibraries: true
        default: false
        }
    }

    var alwaysWaitsForEarlierReads: Bool {
        switch self {
        case .mutation, .blockingCommand, .procedure: true
        default: false
        }
    }

    var mayReadOrWriteData: Bool {
        switch self {
        case .query, .watch, .listMatchingKeys, .replyAfterEarlierWrites: true
        default: mayWrite
        }
    }

    /// Whether the request has to wait until the node has loaded the cluster's ACL users.
    var needsClusterUsers: Bool {
        switch self {
        case .changeSubscriptions, .administration(.makeSnapshot), .administration(.readSnapshot), .administration(.readLog): true
        default: mayReadOrWriteData
        }
    }

    /// Whether the gateway answers the request itself, without asking a shard.
    var isAnsweredByGateway: Bool {
        switch self {
        case .reply, .deferredReply, .replyAndClose, .closeWithoutReply, .replyAfterEarlierWrites, .publish, .changeSubscriptions: true
        default: false
        }
    }

    /// This action, with a blocking command replaced by its non-blocking form, as within a transaction.
    var nonBlockingVariant: Action {
        guard case .blockingCommand(let request) = self else { return self }
        return Action(request.nonBlockingCommand, request.replyForm)
    }
}
