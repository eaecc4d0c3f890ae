import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeRows
import DecreeShardState

/// What a client has sent since `MULTI`.
struct QueuedTransaction {
    /// A request, as `EXEC` carries it out.
    enum Part {
        case command(Command, ReplyForm)
        /// It is sent once the commands have happened.
        case publication(Publication)
        /// Another command that does not concern keys. It is carried out then too, and may depend on the connection's state or change it.
        case other(CopiedArguments)
        case reply(Reply)
        /// A script's reply, and the messages that have yet to be sent.
        case script(Reply, [Publication])

        var usesConnection: Bool { if case .other = self { true } else { false } }
        /// Whether it is carried out when the shard's answer comes.
        var isDeferred: Bool { if case .publication = self { true } else { usesConnection } }
    }

    struct Request {
        /// `EVAL` has become `EVALSHA` here.
        let arguments: CopiedArguments
        /// As the client sent it, for the ACL checks.
        let sent: CopiedArguments
        /// The database that is selected when the request runs.
        let database: Database
        /// What is wrong with the arguments. As in Redis, `EXEC` answers with that, and carries out the other requests.
        let error: RequestError?
    }

    private(set) var requests: [Request] = []
    /// The database of the next request. The connection follows a `SELECT` only after the commit.
    var database: Database
    /// The sources that `SCRIPT LOAD` has queued, by their hashes.
    private(set) var loadedScripts: [Bytes: Bytes] = [:]
    var subscribes: Bool = false
    /// For `Procedure.needsFourthLevel`.
    var needsFourthLevel: Bool = false
    /// The scripts that the requests call, each once.
    private(set) var sources: [Procedure.Source] = []
    private var hashes: Set<Bytes> = []
    /// Then the shard's leader carries the whole transaction out.
    private(set) var hasScripts = false
    private(set) var byteCount = 0
    /// The approximate size of the commands that the requests stand for.
    var commandByteCount: Int = 0
    var hasWrites: Bool = false
    var concernsAllKeys: Bool = false

    private(set) var keys: [Key] = []
    /// A command was refused, so `EXEC` carries nothing out.
    var isAborted = false

    init(in database: Database) { self.database = database }

    mutating func load(script source: Bytes) { if !isAborted { loadedScripts[SHA1.hexadecimal(source)] = source } }

    mutating func append(_ request: ProcedureRequest, sentAs sent: CopiedArguments) {
        append(request.words, sentAs: sent, keys: request.keys, isScript: true)
        guard let source = request.source, !isAborted, hashes.insert(source.hash).inserted else { return }
        sources.append(source)
        // `EVAL` has been counted with its source.
        if let text = source.text, text.count > sent.byteCount { byteCount += text.count }
    }

    mutating func append(
        _ request: CopiedArguments, sentAs sent: CopiedArguments? = nil, keys: [[UInt8]], isScript: Bool = false, error: RequestError? = nil
    ) {
        // An aborted transaction keeps no further request, or its memory would have no limit.
        if !isAborted {
            requests.append(Request(arguments: request, sent: sent ?? request, database: database, error: error))
            self.keys += keys
        }
        byteCount += (sent ?? request).byteCount + 16
        if isScript { hasScripts = true }
    }
}

/// The reply to one command of a transaction.
enum TransactionReply: Sendable {
    /// The transaction has the command's outcome.
    case outcome(ReplyForm)
    case known(Reply)
}
