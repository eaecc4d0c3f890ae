import Commands
import RESP
import Replica
import Routing
import Rows
import Scripting
import ShardState

extension RequestError {
    static func notInTransaction(_ command: String) -> RequestError {
        RequestError("ERR \(command.uppercased()) can't be part of a transaction")
    }
}

/// Checks and queues a client's commands after `MULTI`, and prepares them for `EXEC`.
struct TransactionQueue {
    let gateway: Gateway
    let client: ClientState

    /// Queues a command. If the command is refused, `EXEC` aborts the transaction.
    func enqueue(_ command: CommandSpecification, _ arguments: Arguments) -> Action {
        do throws(RequestError) {
            guard !command.flags.contains(.noMulti) else { throw RequestError("ERR Command not allowed inside a transaction") }
            if case .evaluate(let reference)? = command.scriptRole {
                try enqueueScript(arguments, reference)
            } else if case .callFunction? = command.scriptRole {
                let keys = try FunctionCommands.keys(arguments, client, gateway)
                try checkOwned(keys)
                client.transaction?.append(CopiedArguments(arguments), keys: keys, isScript: true)
            } else {
                let parsed = try parse(command, arguments)
                if case .keyspace? = parsed { client.transaction?.concernsAllKeys = true }
                if (parsed?.operation as? Flush) != nil { client.transaction?.concernsAllKeys = true }
                if case .keyspace(let read, _, _)? = parsed, needsProcedure(read) {
                    client.transaction?.append(CopiedArguments(arguments), keys: [], isScript: true)
                } else if let keys = parsed.flatMap({ gateway.keysForProcedure($0, isInTransaction: true) }) {
                    try checkOwned(keys)
                    client.transaction?.append(CopiedArguments(arguments), keys: keys, isScript: true)
                } else if case .command(let command, _) = try part(command, arguments, parsed) {
                    try checkOwned(command.keys.all)
                    client.transaction?.append(CopiedArguments(arguments), keys: command.keys.all)
                    client.transaction?.commandByteCount += command.byteCount
                    if case .mutation = command { client.transaction?.hasWrites = true }
                } else {
                    client.transaction?.append(CopiedArguments(arguments), keys: [])
                }
            }
            let byteCount = client.transaction?.byteCount ?? 0
            let bound = gateway.limits.commandBytesMax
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

    /// Only a procedure lists the keys that the transaction itself has written, or all keys at once.
    private func needsProcedure(_ read: KeyspaceRead) -> Bool {
        if case .keys = read { true } else { read != .count && client.transaction?.hasWrites == true }
    }

    /// `EXEC` answers for a script that is not known, and carries out the rest.
    private func enqueueScript(_ arguments: Arguments, _ reference: Script.Reference) throws(RequestError) {
        do throws(RequestError) {
            let request = try ScriptCommands.request(arguments, reference, client, gateway)
            try checkOwned(request.keys)
            client.transaction?.append(request, sentAs: CopiedArguments(arguments))
        } catch {
            guard error == .noScript else { throw error }
            client.transaction?.append(CopiedArguments(arguments), keys: [], isScript: true)
        }
    }

    /// For client-side caching of a transaction without scripts.
    func readKeys(of transaction: QueuedTransaction) -> [Key] {
        transaction.requests.flatMap { request in
            request.with { arguments -> [Key] in
                guard let command = try? CommandTable.command(of: arguments), !command.flags.contains(.write) else { return [] }
                return command.usedKeys(arguments).uses.map { client.database.stored($0.key) }
            }
        }
    }

    /// Whether a procedure has to leave the request to the client's node.
    static func needsConnection(_ request: CopiedArguments) -> Bool {
        request.with { arguments in
            switch (try? CommandTable.command(of: arguments))?.scriptRole {
            case nil, .node: true
            default: false
            }
        }
    }

    /// What `EXEC` does for a request that was queued.
    func part(_ request: CopiedArguments) -> QueuedTransaction.Part {
        request.with { arguments in
            do throws(RequestError) {
                guard let command = try CommandTable.command(of: arguments) else { return .reply(.error("ERR unknown command")) }
                return try part(command, arguments, try parse(command, arguments))
            } catch {
                return .reply(.error(error.text))
            }
        }
    }

    private func parse(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) -> ParsedCommand? {
        guard let data = command.data else { return nil }
        return try gateway.parse(data, arguments, in: client.database)
    }

    private func part(
        _ command: CommandSpecification, _ arguments: Arguments, _ parsed: ParsedCommand?
    ) throws(RequestError) -> QueuedTransaction.Part {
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
        case _?: throw .notInTransaction(command.name)
        case nil:
            do { return try command.prepare?(arguments, client, gateway) ?? .other(CopiedArguments(arguments)) } catch {
                throw RequestError(thrown: error)
            }
        }
    }

    private func checkOwned(_ keys: [[UInt8]]) throws(RequestError) {
        if case .unowned(let failure) = gateway.service.placement(of: keys) { throw RequestError(failure.errorText) }
    }
}
