import KeyValue
import NIOCore
import Replica
import Routing
import Sharding
import Synchronization

/// What the gateway has to do for a request.
enum Action {
    case query(ServiceRequest, OutcomeForm)
    case mutation(Mutation, OutcomeForm)
    case blocked(BlockedRequest)
    /// Remembers which command wrote these keys last.
    case watch([[UInt8]])
    case execute(QueuedTransaction)
    case subscription(Gateway.SubscriptionChange, SubscriptionKind)
    case publish(Publication)
    case procedure(Procedure)
    /// Keeps the source if it can be compiled.
    case loadScript([UInt8])
    /// Defines functions.
    case loadLibrary([UInt8], replaces: Bool)
    /// Collects all keys, page after page.
    case keys(pattern: [UInt8], Database)
    case administration(AdministrationRequest)
    case reply(Reply)
    case gathered(GatheredReply, isLast: Bool)
    /// Comes after the replies to all earlier commands.
    case acknowledged(Reply)
    /// Sends the reply, then closes the connection.
    case lastReply(Reply)
    /// Closes the connection without an answer.
    case hangUp

    static func error(_ text: String) -> Action { .reply(.error(text)) }

    var mayWrite: Bool {
        switch self {
        case .mutation, .blocked, .execute, .procedure, .publish, .loadLibrary: true
        default: false
        }
    }

    var concernsKeys: Bool {
        switch self {
        case .query, .watch, .keys, .acknowledged: true
        default: mayWrite
        }
    }

    /// Whether the gateway knows the answer without a shard.
    var isAnswered: Bool {
        switch self {
        case .reply, .gathered, .lastReply, .hangUp, .acknowledged, .publish, .subscription: true
        default: false
        }
    }

    /// A blocking command answers at once, as it does in a transaction.
    var withoutWaiting: Action {
        guard case .blocked(let request) = self else { return self }
        return switch request.command {
        case .mutation(let mutation): .mutation(mutation, request.form)
        case .query: .query(.command(request.command), request.form)
        }
    }

    /// The same, answered from this datacenter's own table if it only reads.
    var locally: Action {
        switch self {
        case .query(.command(.query(let query)), let form): .query(.localQuery(query), form)
        case .query(.scan(let cursor, let count, let pattern, _, let kind, let database), let form):
            .query(.scan(cursor: cursor, count: count, pattern: pattern, isLocal: true, kind: kind, in: database), form)
        case .query(.count(_, let database), let form): .query(.count(isLocal: true, in: database), form)
        case .query(.randomKey(_, let database), let form): .query(.randomKey(isLocal: true, in: database), form)
        default: self
        }
    }
}

/// The reason why a request is refused before anything is done for it.
struct RequestError: Error, Hashable {
    /// The error's code and its text.
    let text: String

    init(_ text: String) { self.text = text }

    static let syntax = RequestError("ERR syntax error")
    static let notAnInteger = RequestError("ERR value is not an integer or out of range")
    static let valueTooLarge = RequestError(CommandFailure.valueTooLarge.errorText)

    static let noDatabase = RequestError("ERR DB index is out of range: there are databases 0 to \(Database.count - 1)")

    static func wrongArity(_ command: String) -> RequestError {
        RequestError("ERR wrong number of arguments for '\(command)' command")
    }
}

/// Turns a request into an `Action`, and keeps what the client has said about itself. Does no I/O.
final class CommandInterpreter {
    let gateway: Gateway
    let client: ClientState

    init(gateway: Gateway, client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    func interpret(_ request: Arguments) -> Action {
        var arguments = request
        arguments.database = client.database
        gateway.counters.commands += 1
        // An unknown command must not count as the one before it.
        client.lastCommand = nil
        do {
            guard let command = try command(arguments) else {
                client.transaction?.isAborted = true
                return unknownCommand(arguments)
            }
            client.lastCommand = command
            if !client.isUnrestricted { try checkRights(command, arguments) }
            try checkAllowedToSubscriber(command)
            if client.transaction != nil, !isImmediate(command.verb) { return enqueue(command, arguments) }
            return try perform(command, arguments)
        } catch {
            return .error(error.text)
        }
    }

    private func command(_ arguments: Arguments) throws(RequestError) -> CommandSpecification? {
        do throws(RequestError) { return try CommandTable.command(of: arguments) } catch {
            client.transaction?.isAborted = true
            throw error
        }
    }

    private func perform(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> Action {
        if command.verb == .objectEncoding { return try gateway.parser.objectEncoding(arguments, gateway.options.encodings) }
        if let action = try gateway.parser.parse(command, arguments) { return client.readsLocally ? action.locally : action }
        return switch command.verb {
        case .multi: try beginTransaction()
        case .execute: try executeTransaction()
        case .discard: try discardTransaction()
        case .watch: try watch(arguments)
        case .unwatch: unwatch()
        case .wait: try waitForReplicas(arguments)
        case .ping: try ping(arguments)
        case .echo: .reply(.bulk(arguments.copy(1)))
        case .quit: .lastReply(.ok)
        case .reset: reset()
        case .hello: try hello(arguments)
        case .auth: try authenticate(arguments)
        case .select: try select(arguments)
        case .readonly: readLocally(true)
        case .readwrite: readLocally(false)
        case .clientID: .reply(.integer(Int64(client.id)))
        case .clientSetName: try setName(arguments)
        case .clientGetName: .reply(client.name.isEmpty ? .null : .text(client.name))
        case .clientInfo: .reply(.verbatim(client.line(at: gateway.eventLoop.now) + "\n"))
        case .clientList: try clientList(arguments)
        case .clientSetInfo: try setInfo(arguments)
        case .clientNoEvict, .clientNoTouch: try onOrOff(arguments)
        case .command: .reply(.array(CommandTable.all.map(\.information)))
        case .commandCount: .reply(.integer(Int64(CommandTable.all.count)))
        case .commandDocs: commandDocs(arguments)
        case .commandInfo: commandInfo(arguments)
        case .commandKeys: try commandKeys(arguments)
        case .commandList: try commandList(arguments)
        case .configGet: configGet(arguments)
        case .info: info(arguments)
        case .time: time()
        case .role: .reply(.array([.text("master"), .integer(0), .array([])]))
        case .save: .acknowledged(.ok)
        case .lastSave: .acknowledged(.integer(Int64(gateway.wallClockMicroseconds() / 1_000_000)))
        case .monitor: monitor()
        case .moduleList: .reply(.array([]))
        case .clusterMode: throw RequestError("ERR This instance has cluster support disabled")
        case .shutDown: throw RequestError("ERR clients can't stop a node: send SIGTERM to its process")
        case .decreeConfiguration: try clusterFile(arguments)
        case .decreeMap: .administration(.node(.map((2..<arguments.count).map(arguments.text))))
        case .decreeMiddle: .administration(.node(.middle(shard: arguments.text(2))))
        case .decreeMembers:
            .administration(.setMembers(shard: arguments.text(2), nodes: (3..<arguments.count).map(arguments.text)))
        case .decreeReplica: try replica(arguments)
        case .decreeReplace: .administration(.replace(shard: arguments.text(2), node: arguments.text(3)))
        case .decreeTrust: .administration(.trust(shard: arguments.text(2), node: arguments.text(3)))
        case .decreeSnapshot: try snapshot(arguments)
        case .decreeSplit: .administration(.takeKeys(shard: arguments.text(2)))
        case .decreeStatus: .gathering { reply in gateway.service.statusJSON { reply(.text($0)) } }
        case .subscribe(let kind): try subscribe(arguments, kind)
        case .unsubscribe(let kind): try unsubscribe(arguments, kind)
        case .publish(let isSharded): try publish(arguments, isSharded: isSharded)
        case .activeChannels(let kind): try activeChannels(arguments, kind)
        case .subscriberCounts(let kind): subscriberCounts(arguments, kind)
        case .patternCount: .reply(.integer(Int64(gateway.subscriptionCount(of: .pattern))))
        case .evaluate(let reference): try evaluate(arguments, reference)
        case .geoSearch, .hyperLogLog: try compute(command, arguments)
        case .scriptLoad: .loadScript(arguments.copy(2))
        case .scriptExists: scriptsExist(arguments)
        case .scriptFlush: try forgetScripts(arguments)
        case .scriptKill: try killScript()
        case .scriptShow: try showScript(arguments)
        case .callFunction: try callFunction(arguments)
        case .functionLoad: try loadFunctions(arguments)
        case .functionDelete: .mutation(.changeLibraries(.delete(name: arguments.copy(2))), .ok)
        case .functionFlush: try deleteFunctions(arguments)
        case .functionList: try listFunctions(arguments)
        case .functionStats: .query(.command(.query(.libraries)), .libraries(.statistics))
        case .functionDump: .query(.command(.query(.libraries)), .libraries(.dump))
        case .functionRestore: try restoreFunctions(arguments)
        case .clientTracking: try track(arguments)
        case .clientCaching: try cacheNext(arguments)
        case .clientTrackingInfo: trackingInformation()
        case .clientGetRedirect: .reply(.integer(trackingTarget))
        case .clientKill: try killClients(arguments)
        case .clientPause: try pauseClients(arguments)
        case .clientUnpause: unpauseClients()
        case .clientUnblock: try unblockClient(arguments)
        case .clientReply: try setReplies(arguments)
        case .configSet: try setParameters(arguments)
        case .resetStatistics: resetStatistics()
        case .whoAmI: .reply(.text(client.user?.name ?? "default"))
        case .listUsers(let areWhole): .reply(.array(gateway.users.all.map { .text(areWhole ? $0.text : $0.name) }))
        case .describeUser: describeUser(arguments)
        case .listCategories: try listCategories(arguments)
        case .tryOut: try tryOut(arguments)
        case .makePassword: try makePassword(arguments)
        case .accessLog: try accessLog(arguments)
        case .changeUser: .error("ERR users are defined in the cluster file, the same for all nodes: change them there")
        case .slowLogGet: try slowCommands(arguments)
        case .slowLogLength: .reply(.integer(Int64(gateway.shared.slowLog.withLock { $0.entries.count })))
        case .slowLogReset: forgetSlowCommands()
        case .container: throw .wrongArity(command.name)
        case .help: help(arguments)
        default: throw RequestError("ERR \(command.name) is not carried out")
        }
    }

    // MARK: - Refusals

    private func unknownCommand(_ arguments: Arguments) -> Action {
        // This comes from a browser that was lured into sending a request here. Its body may hold commands.
        if arguments.isWord(0, "POST") || arguments.isWord(0, "HOST:") { return .hangUp }
        var list = ""
        for index in 1..<arguments.count where list.utf8.count < 128 {
            list += "'\(arguments.prefix(index, 128 - list.utf8.count))' "
        }
        return .error("ERR unknown command '\(arguments.prefix(0))', with args beginning with: \(list)")
    }

    private func help(_ arguments: Arguments) -> Action {
        guard let command = CommandTable.find(arguments[0]) else { return unknownCommand(arguments) }
        var lines = ["\(command.name.uppercased()) <subcommand> [<arg> ...]. Subcommands are:"]
        for subcommand in command.subcommands {
            lines.append(subcommand.lastName.uppercased())
            lines.append("    " + subcommand.summary)
        }
        return .reply(.array(lines.map { .simple($0) }))
    }
}
