import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeRows
import DecreeShardState

/// The requests that a client has queued since `MULTI`.
struct QueuedTransaction {
    /// What `EXEC` does for one queued request.
    enum ExecStep {
        case command(Command, ReplyForm)
        /// A message to publish once the transaction has committed.
        case publication(Publication)
        /// Any other command that uses no keys, such as `SELECT`. The gateway runs it after the commit, since it may use or change the
        /// connection's state.
        case keylessCommand(CopiedArguments)
        case reply(Reply)
        /// The reply of a script that the leader has run, and the messages that the script published, which the gateway still has to
        /// deliver.
        case scriptResult(Reply, [Publication])

        var isKeylessCommand: Bool { if case .keylessCommand = self { true } else { false } }
        /// Whether the gateway carries the request out only after the shard has answered.
        var runsAfterCommit: Bool { if case .publication = self { true } else { isKeylessCommand } }
    }

    struct Request {
        /// The arguments to run. An `EVAL` has been rewritten to `EVALSHA` here.
        let arguments: CopiedArguments
        /// The arguments as the client sent them, for the ACL checks.
        let originalArguments: CopiedArguments
        /// The database that is selected when the request runs.
        let database: Database
        /// The error in the request's arguments, if any. As in Redis, `EXEC` gives it as this request's reply, and carries out the other
        /// requests.
        let argumentError: RequestError?
    }

    private(set) var requests: [Request] = []
    /// The database that the next queued request applies to. A queued `SELECT` changes it immediately, but changes the connection's
    /// database only after the commit.
    var databaseForNextRequest: Database
    /// The sources of the scripts in queued `SCRIPT LOAD` commands, by their hashes.
    private(set) var loadedScriptsByHash: [Bytes: Bytes] = [:]
    var hasSubscribeCommand: Bool = false
    /// The scripts that the queued requests call, without duplicates.
    private(set) var scriptSources: [Procedure.Source] = []
    private var scriptSourceHashes: Set<Bytes> = []
    /// Whether the transaction contains a script, or a command that has to run like one. The shard's leader then runs the whole transaction
    /// first, and puts only its effects into the log.
    private(set) var mustRunAsProcedure = false
    private(set) var requestByteCount = 0
    /// The approximate size of the queued commands after parsing. It can be much larger than the requests, as with `RESTORE`.
    var parsedCommandByteCount: Int = 0
    var hasWrites: Bool = false
    var hasKeyspaceWideCommand: Bool = false

    private(set) var keys: [Key] = []
    /// Whether a command was refused while it was being queued. `EXEC` then carries nothing out.
    var isAborted = false

    init(in database: Database) { self.databaseForNextRequest = database }

    mutating func recordScriptLoad(source: Bytes) { if !isAborted { loadedScriptsByHash[SHA1.hexDigest(source)] = source } }

    mutating func append(_ request: ProcedureRequest, sentAs sent: CopiedArguments) {
        append(request.arguments, sentAs: sent, keys: request.keys, isScript: true)
        guard let source = request.scriptSource, !isAborted, scriptSourceHashes.insert(source.hash).inserted else { return }
        scriptSources.append(source)
        // Add the script's size only if the request can't have contained the source, as with `EVALSHA`. For `EVAL`, the request's size
        // includes it already.
        if let text = source.text, text.count > sent.byteCount { requestByteCount += text.count }
    }

    mutating func append(
        _ request: CopiedArguments, sentAs sent: CopiedArguments? = nil, keys: [[UInt8]], isScript: Bool = false, error: RequestError? = nil
    ) {
        // Store no more requests once the transaction is aborted. Exceeding the size limit only aborts the transaction, so without this
        // check its memory could still grow without bound.
        if !isAborted {
            requests.append(
                Request(arguments: request, originalArguments: sent ?? request, database: databaseForNextRequest, argumentError: error))
            self.keys += keys
        }
        requestByteCount += (sent ?? request).byteCount + 16
        if isScript { mustRunAsProcedure = true }
    }
}

enum QueuedCommandReply: Sendable {
    /// The reply is the next of the results that the shard has returned for the transaction, formatted with this `ReplyForm`.
    case nextShardOutcome(ReplyForm)
    /// The gateway has made the reply itself.
    case gatewayReply(Reply)
}
