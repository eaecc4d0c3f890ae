import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeRows
import DecreeShardState

/// What a client has sent since `MULTI`.
struct QueuedTransaction {
    /// What `EXEC` does for one queued request.
    enum Step {
        case command(Command, ReplyForm)
        /// A message to publish once the transaction has committed.
        case publication(Publication)
        /// Any other command that does not concern keys. It runs after the commit, and may depend on the connection's state or change it.
        case connectionCommand(CopiedArguments)
        case reply(Reply)
        /// A script's reply, and the messages that have yet to be sent.
        case script(Reply, [Publication])

        var usesConnection: Bool { if case .connectionCommand = self { true } else { false } }
        /// Whether the gateway carries the request out only after the shard has answered.
        var runsAfterCommit: Bool { if case .publication = self { true } else { usesConnection } }
    }

    struct Request {
        /// The arguments to run. An `EVAL` has been rewritten to `EVALSHA` here.
        let arguments: CopiedArguments
        /// The arguments as the client sent them, for the ACL checks.
        let sentArguments: CopiedArguments
        /// The database that is selected when the request runs.
        let database: Database
        /// The error in the request's arguments, if any. As in Redis, `EXEC` gives it as this request's reply, and carries out the other
        /// requests.
        let error: RequestError?
    }

    private(set) var requests: [Request] = []
    /// The database of the next request. The connection follows a `SELECT` only after the commit.
    var database: Database
    /// The sources that `SCRIPT LOAD` has queued, by their hashes.
    private(set) var loadedScripts: [Bytes: Bytes] = [:]
    var hasSubscribeCommand: Bool = false
    /// Whether the transaction changes the database, or has a command of feature level 4. If it runs as a procedure, that has to wait for
    /// this level.
    var needsFeatureLevel4: Bool = false
    /// The scripts that the requests call, each once.
    private(set) var scriptSources: [Procedure.Source] = []
    private var sourceHashes: Set<Bytes> = []
    /// Whether a request is a script, or another command that needs a procedure. The shard's leader then runs the whole transaction as a
    /// procedure.
    private(set) var hasScripts = false
    private(set) var byteCount = 0
    /// The approximate size of the commands that the requests stand for.
    var commandByteCount: Int = 0
    var hasWrites: Bool = false
    var concernsAllKeys: Bool = false

    private(set) var keys: [Key] = []
    /// Whether a command was refused while it was being queued. `EXEC` then carries nothing out.
    var isAborted = false

    init(in database: Database) { self.database = database }

    mutating func load(script source: Bytes) { if !isAborted { loadedScripts[SHA1.hexadecimal(source)] = source } }

    mutating func append(_ request: ProcedureRequest, sentAs sent: CopiedArguments) {
        append(request.arguments, sentAs: sent, keys: request.keys, isScript: true)
        guard let source = request.source, !isAborted, sourceHashes.insert(source.hash).inserted else { return }
        scriptSources.append(source)
        // Count the source only if it is longer than the request, as with `EVALSHA`. The size of an `EVAL` includes its source already.
        if let text = source.text, text.count > sent.byteCount { byteCount += text.count }
    }

    mutating func append(
        _ request: CopiedArguments, sentAs sent: CopiedArguments? = nil, keys: [[UInt8]], isScript: Bool = false, error: RequestError? = nil
    ) {
        // An aborted transaction keeps no further request, or its memory would have no limit.
        if !isAborted {
            requests.append(Request(arguments: request, sentArguments: sent ?? request, database: database, error: error))
            self.keys += keys
        }
        byteCount += (sent ?? request).byteCount + 16
        if isScript { hasScripts = true }
    }
}

/// How the reply to one command of a transaction is built.
enum TransactionReply: Sendable {
    /// The reply is the transaction's next outcome, in this form.
    case outcome(ReplyForm)
    /// The gateway has made the reply itself.
    case gatewayReply(Reply)
}
