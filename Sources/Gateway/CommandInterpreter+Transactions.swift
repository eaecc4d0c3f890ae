import KeyValue
import Replica
import Routing

extension RequestError {
    static let allKeysInTransaction: RequestError = RequestError(
        "CROSSSHARD a command for all keys can be part of a transaction only in a cluster of one shard")
}

/// `MULTI` and what follows it.
extension CommandInterpreter {
    func beginTransaction() throws(RequestError) -> Action {
        guard client.transaction == nil else { throw RequestError("ERR MULTI calls can not be nested") }
        client.transaction = QueuedTransaction()
        return .reply(.ok)
    }

    func discardTransaction() throws(RequestError) -> Action {
        guard client.transaction != nil else { throw RequestError("ERR DISCARD without MULTI") }
        client.transaction = nil
        client.unwatch()
        return .reply(.ok)
    }

    func watch(_ arguments: Arguments) throws(RequestError) -> Action {
        guard client.transaction == nil else { throw RequestError("ERR WATCH inside MULTI is not allowed") }
        let keys = try gateway.parser.keys(arguments)
        // No entry could hold more keys, each with its slot.
        let (byteCount, bound) = (keys.reduce(client.watchedByteCount) { $0 + $1.count + 8 }, 2 * gateway.limits.commandBytesMax)
        guard byteCount <= bound else {
            throw RequestError("ERR watched keys of \(byteCount) bytes are over the limit of \(bound): watch fewer keys")
        }
        client.watchedByteCount = byteCount
        return .watch(keys)
    }

    func unwatch() -> Action {
        client.unwatch()
        return .reply(.ok)
    }

    func executeTransaction() throws(RequestError) -> Action {
        guard let transaction = client.transaction else { throw RequestError("ERR EXEC without MULTI") }
        client.transaction = nil
        guard !transaction.isAborted else {
            client.unwatch()
            throw RequestError("EXECABORT Transaction discarded because of previous errors.")
        }
        // The rights may have changed since the commands were queued.
        if !client.isUnrestricted, let refusal = gateway.refusal(of: transaction, from: client) { throw refusal }
        return .execute(transaction)
    }

    /// Whether a command takes effect at once though the client has sent `MULTI`.
    func isImmediate(_ verb: CommandVerb) -> Bool {
        switch verb {
        case .multi, .execute, .discard, .watch, .quit, .reset: true
        default: false
        }
    }

    /// Queues a command. What is wrong with it is said now, and `EXEC` then carries nothing out.
    func enqueue(_ command: CommandSpecification, _ arguments: Arguments) -> Action {
        do throws(RequestError) {
            guard !command.flags.contains(.noMulti) else { throw RequestError("ERR Command not allowed inside a transaction") }
            if command.verb == .select, try database(arguments) != client.database {
                throw RequestError("ERR SELECT can't choose another database inside a transaction")
            }
            if case .evaluate(let reference) = command.verb {
                try enqueueScript(arguments, reference)
            } else if case .callFunction = command.verb {
                let keys = try functionKeys(arguments)
                try checkTogether(keys)
                client.transaction?.append(CopiedArguments(arguments), keys: keys, isScript: true)
            } else if command.verb.isComputed {
                let keys = try computedKeys(command, arguments)
                try checkTogether(keys)
                client.transaction?.append(CopiedArguments(arguments), keys: keys, isScript: true)
            } else {
                let part = try part(command, arguments)
                let keys: [[UInt8]] = if case .command(let command, _) = part { command.keys.all } else { [] }
                if case .command = part { try checkTogether(keys) }
                client.transaction?.append(CopiedArguments(arguments), keys: keys)
                if case .command(let command, _) = part { client.transaction?.commandByteCount += command.byteCount }
            }
            let (byteCount, bound) = (client.transaction?.byteCount ?? 0, gateway.limits.commandBytesMax)
            guard byteCount <= bound else {
                throw RequestError("ERR a transaction of \(byteCount) bytes is over the limit of \(bound): split it")
            }
            // A short dump can stand for a long command. The shard checks the exact size; this bounds the memory that `EXEC` needs for it.
            guard client.transaction?.commandByteCount ?? 0 <= 4 * bound else {
                throw RequestError("ERR the commands of a transaction expand to more than \(4 * bound) bytes: split it")
            }
            return .reply(.simple("QUEUED"))
        } catch {
            client.transaction?.isAborted = true
            return .error(error.text)
        }
    }

    /// `EXEC` answers for a script that is not known, and carries out the rest.
    private func enqueueScript(_ arguments: Arguments, _ reference: Script.Reference) throws(RequestError) {
        do throws(RequestError) {
            let request = try request(arguments, reference)
            try checkTogether(request.keys)
            client.transaction?.append(
                CopiedArguments(request.all, in: client.database), sentAs: CopiedArguments(arguments), keys: request.keys, isScript: true)
        } catch {
            guard error == .noScript else { throw error }
            client.transaction?.append(CopiedArguments(arguments), keys: [], isScript: true)
        }
    }

    /// What `EXEC` does for a request that was queued.
    func part(_ request: CopiedArguments) -> QueuedTransaction.Part {
        request.with { arguments in
            do throws(RequestError) {
                guard let command = try CommandTable.command(of: arguments) else { return .reply(.error("ERR unknown command")) }
                return try part(command, arguments)
            } catch {
                return .reply(.error(error.text))
            }
        }
    }

    private func part(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> QueuedTransaction.Part {
        if case .subscribe = command.verb { throw RequestError("ERR \(command.name.uppercased()) can't be part of a transaction") }
        switch try gateway.parser.parse(command, arguments) {
        case nil: return keylessPart(command, arguments)
        case .reply(.error(let text)): throw RequestError(text)
        case .reply(let reply): return .reply(reply)
        case .mutation(let mutation, let form): return .command(.mutation(mutation), form)
        case .query(.command(let read), let form): return .command(read, form)
        case .blocked(let request): return .command(request.command, request.form)
        case .query(.scan(let cursor, let count, let pattern, _, let kind, let database), let form):
            return .command(.query(.scan(after: cursor, count: count, pattern: pattern, kind: kind, in: database)), form)
        case .query(.count(_, .first), let form): return .command(.query(.count), form)
        case .query(.count(_, let database), _): return .command(.query(.databaseSizes), .size(of: database))
        case .query(.randomKey(_, let database), let form):
            return .command(.query(.randomKey(seed: gateway.wallClockMicroseconds(), in: database)), form)
        default: throw RequestError("ERR \(command.name.uppercased()) can't be part of a transaction")
        }
    }

    /// Applications pipeline transactions with these commands, so they must not hold up later requests as the others do.
    private func keylessPart(_ command: CommandSpecification, _ arguments: Arguments) -> QueuedTransaction.Part {
        switch command.verb {
        case .ping where arguments.count == 1 && !client.isSubscriber: return .reply(.simple("PONG"))
        case .echo: return .reply(.bulk(arguments.copy(1)))
        case .publish(let isSharded):
            if case .publish(let publication)? = try? publish(arguments, isSharded: isSharded) { return .publication(publication) }
        default: break
        }
        return .other(CopiedArguments(arguments))
    }

    /// Carries out a command that was queued and does not concern keys. If the reply comes later, `later` gets it, and null keeps its place.
    func reply(to arguments: Arguments, later: (GatheredReply) -> Void) -> Reply {
        switch interpret(arguments) {
        case .reply(let reply), .lastReply(let reply), .acknowledged(let reply): return reply
        case .gathered(let gathered, _):
            later(gathered)
            return .null
        default: return .error("ERR this command can't be part of a transaction")
        }
    }

    /// All commands of a transaction concern one shard.
    private func checkTogether(_ keys: [[UInt8]]) throws(RequestError) {
        if keys.isEmpty, gateway.service.shardCount > 1 { throw .allKeysInTransaction }
        let failure = gateway.service.refusal(ofTogether: (client.transaction?.key).map { [$0] + keys } ?? keys)
        if let failure { throw RequestError(failure.errorText) }
    }
}
