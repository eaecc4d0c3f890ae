import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState

extension RequestError {
    static func notAllowedInTransaction(_ command: String) -> RequestError {
        RequestError(limit: "ERR \(command.uppercased()) can't be part of a transaction")
    }
}

/// Checks and queues a client's commands after `MULTI`, and prepares them for `EXEC`.
struct TransactionBuilder {
    let gateway: Gateway
    let client: ClientState

    /// Queues a command. If the command is refused, `EXEC` aborts the transaction.
    func enqueue(_ command: CommandSpecification, _ arguments: Arguments) -> Action {
        do throws(RequestError) {
            guard !command.flags.contains(.noMulti) else { throw RequestError("ERR Command not allowed inside a transaction") }
            do throws(RequestError) { try validateAndAppend(command, arguments) } catch {
                // As in Redis, an error in the arguments does not abort the transaction: it becomes this request's reply in `EXEC`. The
                // exception is a limit that only Decree has. Redis would have run such a command, so applications do not expect it to be
                // skipped while the rest commits.
                guard !error.exceedsLimit else { throw error }
                client.transaction?.append(CopiedArguments(arguments), keys: [], error: error)
            }
            let byteCount = client.transaction?.requestByteCount ?? 0
            let bound = gateway.limits.commandBytesMax
            guard byteCount <= bound else {
                throw RequestError("ERR a transaction of \(byteCount) bytes is over the limit of \(bound): split it")
            }
            // A short `RESTORE` payload can expand to a long command. The shard checks the exact size; this check bounds the memory that
            // `EXEC` needs to build the commands.
            guard client.transaction?.parsedCommandByteCount ?? 0 <= 4 * bound else {
                throw RequestError("ERR the commands of a transaction expand to more than \(4 * bound) bytes: split it")
            }
            return .reply(.simple("QUEUED"))
        } catch {
            client.transaction?.isAborted = true
            return .error(error.text)
        }
    }

    private func validateAndAppend(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) {
        let copy = CopiedArguments(arguments)
        switch command.scriptCallKind {
        case .evaluate(let reference)?:
            let request = try ScriptCommands.makeScriptRequest(arguments, reference, client, gateway)
            try checkEveryKeyBelongsToAShard(request.keys)
            client.transaction?.append(request, sentAs: copy)
        case .callFunction?:
            let keys = try FunctionCommands.fcallStorageKeys(arguments, client, gateway)
            try checkEveryKeyBelongsToAShard(keys)
            client.transaction?.append(copy, keys: keys, isScript: true)
        case .select?:
            let database = try Database(selectedBy: arguments)
            client.transaction?.append(copy, keys: [])
            client.transaction?.databaseForNextRequest = database
        default: try appendOrdinaryCommand(command, arguments, copy)
        }
    }

    private func appendOrdinaryCommand(_ command: CommandSpecification, _ arguments: Arguments, _ copy: CopiedArguments)
        throws(RequestError)
    {
        let parsed = try parse(command, arguments, in: client.databaseForNextRequest)
        if case .keyspace? = parsed { client.transaction?.hasKeyspaceWideCommand = true }
        if (parsed?.operation as? Flush) != nil { client.transaction?.hasKeyspaceWideCommand = true }
        if case .keyspace(let read, _, _)? = parsed, needsProcedure(read) {
            client.transaction?.append(copy, keys: [], isScript: true)
        } else if let keys = parsed.flatMap({ gateway.keysIfMustRunAsProcedure($0, isInTransaction: true) }) {
            try checkEveryKeyBelongsToAShard(keys)
            client.transaction?.append(copy, keys: keys, isScript: true)
        } else if case .command(let command, _) = try makeExecStep(command, arguments, parsed) {
            try checkEveryKeyBelongsToAShard(command.keys.all)
            client.transaction?.append(copy, keys: command.keys.all)
            client.transaction?.parsedCommandByteCount += command.byteCount
            if case .mutation = command { client.transaction?.hasWrites = true }
        } else {
            client.transaction?.append(copy, keys: [])
        }
    }

    /// Whether this read of the whole keyspace requires the leader to run the transaction like a script (as a procedure). Only a procedure
    /// can list all keys in one step, or see the keys that the transaction itself has written.
    private func needsProcedure(_ read: KeyspaceRead) -> Bool {
        if case .keys = read { true } else { read != .count && client.transaction?.hasWrites == true }
    }

    /// Returns the keys that a transaction without scripts reads, so that they can be tracked for client-side caching.
    func keysRead(by transaction: QueuedTransaction) -> [Key] {
        transaction.requests.flatMap { request in
            request.arguments.with { arguments -> [Key] in
                guard let command = try? CommandTable.command(of: arguments), !command.flags.contains(.write) else { return [] }
                return command.usedKeys(arguments).uses.map { request.database.stored($0.key) }
            }
        }
    }

    /// For a transaction that the leader runs like a script, divides one request's work between the leader and the gateway. `words` is the
    /// command for the leader, and `own` is the gateway's step after the commit. If the leader has nothing to do, `words` is a `PING`, so
    /// that the leader still returns one reply for each request.
    static func splitBetweenLeaderAndGateway(_ request: QueuedTransaction.Request) -> (
        words: CopiedArguments, own: QueuedTransaction.ExecStep?
    ) {
        let ping = CopiedArguments([Bytes("PING".utf8)])
        if let error = request.argumentError { return (ping, .reply(.error(error.text))) }
        let role = request.arguments.with { (try? CommandTable.command(of: $0))?.scriptCallKind }
        switch role {
        case nil, .answeredByNode: return (ping, .keylessCommand(request.arguments))
        case .select: return (request.arguments, .keylessCommand(request.arguments))
        default: return (request.arguments, nil)
        }
    }

    func makeExecStep(_ request: QueuedTransaction.Request) -> QueuedTransaction.ExecStep {
        if let error = request.argumentError { return .reply(.error(error.text)) }
        return request.arguments.with { arguments in
            do throws(RequestError) {
                guard let command = try CommandTable.command(of: arguments) else { return .reply(.error("ERR unknown command")) }
                return try makeExecStep(command, arguments, try parse(command, arguments, in: request.database))
            } catch {
                return .reply(.error(error.text))
            }
        }
    }

    private func parse(_ command: CommandSpecification, _ arguments: Arguments, in database: Database) throws(RequestError)
        -> ParsedCommand?
    {
        guard let data = command.dataCommand else { return nil }
        return try gateway.parse(data, arguments, in: database)
    }

    private func makeExecStep(
        _ command: CommandSpecification, _ arguments: Arguments, _ parsed: ParsedCommand?
    ) throws(RequestError) -> QueuedTransaction.ExecStep {
        if let (command, form) = parsed?.command { return .command(command, form) }
        switch parsed {
        case .reply(let reply)?: return .reply(reply)
        case .keyspace(.scan(let cursor, let count, let pattern, let kind), let database, let form)?:
            return .command(.query(.scan(after: cursor, count: count, pattern: pattern, kind: kind, in: database)), form)
        case .keyspace(.randomKey, let database, let form)?:
            return .command(.query(.randomKey(seed: gateway.wallClockMicroseconds(), in: database)), form)
        case .keyspace(.count, .first, let form)?: return .command(.query(.count), form)
        case .keyspace(.count, let database, _)?:
            return .command(.query(.databaseSizes), .integers { $0.count == Database.count ? .number($0[Int(database.number)]) : nil })
        case _?: throw .notAllowedInTransaction(command.name)
        case nil:
            do { return try command.makeTransactionStep?(arguments, client, gateway) ?? .keylessCommand(CopiedArguments(arguments)) } catch
            {
                throw RequestError(thrown: error)
            }
        }
    }

    private func checkEveryKeyBelongsToAShard(_ keys: [[UInt8]]) throws(RequestError) {
        if case .keyWithoutShard(let failure) = gateway.service.shardPlacement(of: keys) { throw RequestError(limit: failure.errorText) }
    }
}
