import KeyValue
import Replica

/// What a client has sent since `MULTI`.
struct QueuedTransaction {
    /// A request, as `EXEC` carries it out.
    enum Part {
        case command(Command, OutcomeForm)
        /// It is sent once the commands have happened.
        case publication(Publication)
        /// Another command that does not concern keys. It is carried out then too, and may depend on the connection's state or change it.
        case other(CopiedArguments)
        case reply(Reply)

        var usesConnection: Bool { if case .other = self { true } else { false } }
        /// Whether it is carried out when the shard's answer comes.
        var isDeferred: Bool { if case .publication = self { true } else { usesConnection } }
    }

    private(set) var requests: [CopiedArguments] = []
    /// The same as the client has sent them, which decides on its rights. `EVALSHA` has become `EVAL` in `requests`.
    private(set) var sentRequests: [CopiedArguments] = []
    /// Then the shard's leader carries the whole transaction out.
    private(set) var hasScripts = false
    private(set) var byteCount = 0
    /// The approximate size of the commands that the requests stand for.
    var commandByteCount: Int = 0
    /// The keys of all commands lie in this key's shard.
    private(set) var key: [UInt8]?
    /// A command was refused, so `EXEC` carries nothing out.
    var isAborted = false

    mutating func append(_ request: CopiedArguments, sentAs sent: CopiedArguments? = nil, keys: [[UInt8]], isScript: Bool = false) {
        // An aborted transaction keeps no further request, or its memory would have no limit.
        if !isAborted {
            requests.append(request)
            sentRequests.append(sent ?? request)
        }
        key = key ?? keys.first
        byteCount += request.byteCount + 16
        if isScript { hasScripts = true }
    }
}

/// The reply to one command of a transaction.
enum TransactionReply: Hashable, Sendable {
    /// The transaction has the command's outcome, in its turn.
    case outcome(OutcomeForm)
    case known(Reply)
}

/// A request's arguments, copied out of the receive buffer.
struct CopiedArguments {
    private let bytes: [UInt8]
    private let spans: [ArgumentSpan]
    private let database: Database

    init(_ arguments: Arguments) { self.init((0..<arguments.count).map(arguments.copy), in: arguments.database) }

    init(_ arguments: [[UInt8]], in database: Database) {
        self.database = database
        var bytes: [UInt8] = []
        spans = arguments.map { argument in
            bytes += argument
            return ArgumentSpan(start: UInt32(bytes.count - argument.count), count: UInt32(argument.count))
        }
        self.bytes = bytes
    }

    var all: [[UInt8]] { with { arguments in (0..<arguments.count).map(arguments.copy) } }

    var byteCount: Int { bytes.count }

    func with<Result>(_ body: (Arguments) -> Result) -> Result {
        bytes.withUnsafeBytes { body(Arguments(bytes: $0, spans: spans, database: database)) }
    }
}
