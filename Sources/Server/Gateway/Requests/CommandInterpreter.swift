import DecreeCommands
import DecreeRESP
import DecreeRESPWriter

/// Turns a request into an `Action`. Does no I/O.
final class CommandInterpreter {
    let gateway: Gateway
    let client: ClientState
    /// As in Redis, a transaction that has subscribed still carries out its other requests.
    private var runsQueuedRequest: Bool = false

    init(gateway: Gateway, client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    var queue: TransactionQueue { TransactionQueue(gateway: gateway, client: client) }

    /// `parsed` is what the parser has already made of the request. Nil if `reads` has answered the request.
    func interpret(_ arguments: Arguments, parsed: ParsedRequest? = nil, reads: ImmediateReads? = nil) -> Action? {
        gateway.counters.commands += 1
        gateway.rate.add(at: client.lastRequestAt)
        // An unknown command must not count as the one before it.
        client.lastCommand = nil
        if client.transaction == nil { client.tracking?.beginCommand() }
        do {
            guard let command = try command(arguments) else {
                client.transaction?.isAborted = true
                return unknownCommand(arguments)
            }
            client.lastCommand = command
            if !client.isUnrestricted {
                if client.entrance == .sentinel, let refusal = SentinelPort.refusal(of: command, gateway) { return refusal }
                try checkACL(command, arguments)
            }
            try checkAllowedToSubscriber(command)
            if client.transaction != nil, !command.traits.contains(.isNeverQueued) { return queue.enqueue(command, arguments) }
            if command.traits.contains(.returnsString), reads?.answer(stringAt: arguments[1], client) == true { return nil }
            guard let action = try perform(command, arguments, parsed, reads) else { return nil }
            if client.readsLocally, let cluster = ClusterEmulation(gateway, client), action.mayWrite {
                return cluster.redirection(ofWriteAfterReadonly: command, arguments) ?? action
            }
            guard gateway.namesOtherNode, let refusal = gateway.sentinelClients.refusal(of: action, from: client) else { return action }
            return ClusterEmulation(gateway, client)?.redirection(of: command, arguments) ?? refusal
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

    private func perform(_ command: CommandSpecification, _ arguments: Arguments, _ known: ParsedRequest?, _ reads: ImmediateReads?)
        throws(RequestError) -> Action?
    {
        if let data = command.data {
            let parsed: ParsedCommand =
                if let known { try known.result.get() } else { try gateway.parse(data, arguments, in: client.database) }
            if reads?.answer(parsed, client) == true { return nil }
            let action = Action(parsed, isLocal: client.readsLocally)
            guard parsed.hasProcedureFallback else { return action }
            if let keys = gateway.keysForProcedure(parsed, isInTransaction: false) {
                return .procedure(ProcedureRequest(words: CopiedArguments(arguments), keys: keys))
            }
            guard case .query(let request, let form, _) = action else { return action }
            return .query(request, form, orElse: CopiedArguments(arguments))
        }
        guard let handler = command.handler else { throw .wrongArity(command.name) }
        do { return try handler(arguments, client, gateway) } catch { throw RequestError(thrown: error) }
    }

    /// Carries out a command that was queued and does not concern keys. If the reply comes later, `later` gets it, and null stands in for it.
    func reply(to arguments: Arguments, later: (GatheredReply) -> Void) -> Reply {
        runsQueuedRequest = true
        defer { runsQueuedRequest = false }
        switch interpret(arguments) {
        case .reply(let reply)?, .lastReply(let reply)?, .acknowledged(let reply)?: return reply
        case .gathered(let gathered, _)?:
            later(gathered)
            return .null
        // A connection that has closed meanwhile must leave no subscription behind.
        case .subscription(let change, let kind)? where gateway.handlers[client.id] != nil:
            // As in Redis, each channel has a reply, although the transaction counts only one.
            return .written(gateway.change(change, kind, of: client).flatMap { $0.bytes(as: client.version) })
        default: return .error("ERR this command can't be part of a transaction")
        }
    }

    /// A denial after `MULTI` aborts the transaction.
    private func checkACL(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) {
        let context: ACLLog.Context = client.transaction == nil ? .alone : .transaction
        guard let refusal = gateway.refusal(of: command, arguments, from: client, in: context) else { return }
        client.transaction?.isAborted = true
        throw refusal
    }

    private func checkAllowedToSubscriber(_ command: CommandSpecification) throws(RequestError) {
        guard client.version == .resp2, client.isSubscriber, !runsQueuedRequest, !command.traits.contains(.servesSubscribers) else {
            return
        }
        throw RequestError(
            "ERR Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        )
    }

    private func unknownCommand(_ arguments: Arguments) -> Action {
        // This comes from a browser that was lured into sending a request here. Its body may hold commands.
        if arguments.isWord(0, "POST") || arguments.isWord(0, "HOST:") { return .hangUp }
        var list = ""
        for index in 1..<arguments.count where list.utf8.count < 128 {
            list += "'\(arguments.prefix(index, 128 - list.utf8.count))' "
        }
        return .error("ERR unknown command '\(arguments.prefix(0))', with args beginning with: \(list)")
    }
}
