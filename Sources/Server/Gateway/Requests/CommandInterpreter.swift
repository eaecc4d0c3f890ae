import DecreeCommands
import DecreeRESP
import DecreeRESPWriter

/// Turns one client's requests into `Action`s. It looks the command up, checks the client's rights and state, and then parses the
/// arguments, runs the command's handler, or queues the request after `MULTI`. It does no I/O: the `ActionDispatcher` carries the action
/// out.
final class CommandInterpreter {
    let gateway: Gateway
    let client: ClientState
    /// Whether `EXEC` is running a queued request. Such a request is exempt from the restrictions on subscribers: as in Redis, a
    /// transaction that has subscribed still carries out its other requests.
    private var isInsideExec: Bool = false

    init(gateway: Gateway, client: ClientState) {
        self.gateway = gateway
        self.client = client
    }

    var transactionBuilder: TransactionBuilder { TransactionBuilder(gateway: gateway, client: client) }

    /// Whether a connection beyond `maxclients` may send this request: `DECREE`, `AUTH`, `CLIENT LIST` or `CLIENT KILL`.
    private static func isAllowedOnReservedConnection(_ arguments: Arguments) -> Bool {
        if arguments.isWord(0, "DECREE") || arguments.isWord(0, "AUTH") { return true }
        return arguments.count > 1 && arguments.isWord(0, "CLIENT") && (arguments.isWord(1, "LIST") || arguments.isWord(1, "KILL"))
    }

    /// Returns the action for a request, or nil if the fast path `reads` has already answered it. `parsed` is the result of parsing a long
    /// request on the worker thread, if that was done.
    func interpret(_ arguments: Arguments, parsed: WorkerParseResult? = nil, inlineReadPath reads: InlineReadPath? = nil) -> Action? {
        gateway.counters.commandsProcessed += 1
        gateway.commandRate.countCommand(at: client.lastRequestAt)
        // Reset this first, so that an unknown command is not attributed to the command before it.
        client.lastCommand = nil
        if client.transaction == nil { client.tracking?.expireCachingChoice() }
        if client.isOnReservedConnection, !Self.isAllowedOnReservedConnection(arguments) {
            gateway.counters.connectionsOverClientLimit += 1
            return .replyAndClose(.error(Gateway.tooManyClientsError))
        }
        do {
            guard let command = try lookUpCommand(for: arguments) else {
                client.transaction?.isAborted = true
                return actionForUnknownCommand(arguments)
            }
            client.lastCommand = command
            if !client.skipsACLChecks {
                if client.listenerKind == .sentinel, let refusal = SentinelPortCommands.refusalIfUnsupportedOrCutOff(for: command, gateway)
                {
                    return refusal
                }
                try checkACL(command, arguments)
            }
            if client.isOnReservedConnection, arguments.isWord(0, "DECREE"), !exchange(&client.hasClaimedReservedConnection, with: true) {
                gateway.withClientDirectory { $0.claimReservedConnection(of: client.id) }
            }
            try checkAllowedToSubscriber(command)
            if client.transaction != nil, !command.traits.contains(.bypassesMultiQueue) {
                return transactionBuilder.enqueue(command, arguments)
            }
            if command.traits.contains(.isGetCommand), reads?.tryAnswerGet(key: arguments[1], client) == true { return nil }
            guard let action = try makeAction(command, arguments, parsed, reads) else { return nil }
            if client.readsFromLocalReplica, let cluster = ClusterEmulation(gateway, client), action.mayWrite {
                return cluster.redirectWriteOnReadonlyConnection(command, arguments) ?? action
            }
            guard gateway.isRedirectingClientsAway,
                let refusal = gateway.sentinelEmulation.errorIfClientMustFailOver(for: action, from: client)
            else {
                return action
            }
            return ClusterEmulation(gateway, client)?.redirectToServingNode(for: command, arguments) ?? refusal
        } catch {
            return .error(error.text)
        }
    }

    private func lookUpCommand(for arguments: Arguments) throws(RequestError) -> CommandSpecification? {
        do throws(RequestError) { return try CommandTable.command(of: arguments) } catch {
            client.transaction?.isAborted = true
            throw error
        }
    }

    private func makeAction(_ command: CommandSpecification, _ arguments: Arguments, _ known: WorkerParseResult?, _ reads: InlineReadPath?)
        throws(RequestError) -> Action?
    {
        if let data = command.dataCommand {
            let parsed: ParsedCommand =
                if let known { try known.result.get() } else { try gateway.parse(data, arguments, in: client.database) }
            if reads?.tryAnswer(parsed, client) == true { return nil }
            let action = Action(parsed, isLocal: client.readsFromLocalReplica)
            guard parsed.hasProcedureFallback else { return action }
            if let keys = gateway.keysIfMustRunAsProcedure(parsed, isInTransaction: false) {
                return .procedure(ProcedureRequest(arguments: CopiedArguments(arguments), keys: keys))
            }
            guard case .query(let request, let form, _) = action else { return action }
            return .query(request, form, procedureFallback: CopiedArguments(arguments))
        }
        guard let handler = command.handler else { throw .wrongArity(command.name) }
        do { return try handler(arguments, client, gateway) } catch { throw RequestError(thrown: error) }
    }

    /// Runs a keyless command of a transaction, such as `SELECT`, and returns its reply. If the reply needs input from other event loops,
    /// `later` gets the pending reply, and the result is a null placeholder.
    func runQueuedRequest(arguments: Arguments, onPendingReply later: (DeferredReply) -> Void) -> Reply {
        isInsideExec = true
        defer { isInsideExec = false }
        switch interpret(arguments) {
        case .reply(let reply)?, .replyAndClose(let reply)?, .replyAfterEarlierWrites(let reply)?: return reply
        case .deferredReply(let gathered, _)?:
            later(gathered)
            return .null
        // Subscribe only if the connection is still open, since nothing would remove the subscription of a closed one.
        case .changeSubscriptions(let change, let kind)? where gateway.handlersByClientID[client.id] != nil:
            // As in Redis, write one reply for each channel, although the array that `EXEC` returns counts the command as one element.
            return .encoded(gateway.changeSubscriptions(change, kind, of: client).flatMap { $0.bytes(as: client.protocolVersion) })
        default: return .error("ERR this command can't be part of a transaction")
        }
    }

    /// Throws if the client's user may not run the command. A denial after `MULTI` also aborts the transaction.
    private func checkACL(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) {
        let context: ACLLog.CommandContext = client.transaction == nil ? .topLevel : .transaction
        guard let refusal = gateway.checkACLAndLogDenial(of: command, arguments, from: client, in: context) else { return }
        client.transaction?.isAborted = true
        throw refusal
    }

    private func checkAllowedToSubscriber(_ command: CommandSpecification) throws(RequestError) {
        guard client.protocolVersion == .resp2, client.isSubscriber, !isInsideExec,
            !command.traits.contains(.isAllowedToSubscribers)
        else {
            return
        }
        throw RequestError(
            "ERR Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
        )
    }

    private func actionForUnknownCommand(_ arguments: Arguments) -> Action {
        // `POST` and `Host:` begin lines of an HTTP request, which an attacker can make a browser send to this port. Hang up, since the
        // request's body may contain Redis commands.
        if arguments.isWord(0, "POST") || arguments.isWord(0, "HOST:") { return .closeWithoutReply }
        var list = ""
        for index in 1..<arguments.count where list.utf8.count < 128 {
            list += "'\(arguments.prefix(index, 128 - list.utf8.count))' "
        }
        return .error("ERR unknown command '\(arguments.prefix(0))', with args beginning with: \(list)")
    }
}
