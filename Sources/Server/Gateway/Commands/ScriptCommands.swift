import DecreeCommands
import DecreeHashing
import DecreeRESP
import DecreeRows
import DecreeScripting
import DecreeShardState
import DecreeSharding
import NIOCore

enum ScriptCommands {
    static let all: [CommandSpecification] = [
        makeEvalCommand("eval", .source(isReadOnly: false), "Executes a Lua script."),
        makeEvalCommand("eval_ro", .source(isReadOnly: true), "Executes a Lua script that only reads."),
        makeEvalCommand("evalsha", .hash(isReadOnly: false), "Executes a Lua script by the SHA-1 of its source."),
        makeEvalCommand("evalsha_ro", .hash(isReadOnly: true), "Executes a Lua script that only reads, by the SHA-1 of its source."),
        CommandSpecification(
            container: "script", .scripting, since: "2.6.0", "A container for commands about Lua scripts.", subcommands),
    ]

    private static let subcommands: [CommandSpecification] = [
        CommandSpecification(
            "script|exists", arity: -3, [.noscript], .scripting, tips: [.askAllShards, .logicalAnd], since: "2.6.0", complexity: "O(N)",
            "Says which scripts EVALSHA would find."
        ) { arguments, _, gateway in
            .reply(.array((2..<arguments.count).map { .integer(gateway.scripts.source(forHash: arguments.text($0)) == nil ? 0 : 1) }))
        },
        CommandSpecification(
            "script|flush", arity: -2, [.noscript], .scripting, tips: [.askAllNodes, .allSucceed], since: "2.6.0", complexity: "O(N)",
            "Forgets all scripts, on all nodes."
        ) { arguments, _, gateway in
            guard hasValidFlushArguments(arguments) else { throw RequestError("ERR SCRIPT FLUSH only support SYNC|ASYNC option") }
            gateway.scripts.removeAllScripts()
            return .reply(.ok)
        },
        .makeHelpSubcommand("script", .scripting, categories: [.scripting]),
        CommandSpecification(
            "script|kill", arity: 2, [.noscript, .allowBusy], .scripting, tips: [.askAllShards, .oneSucceeds], since: "2.6.0",
            "Ends the scripts that are running. They have written nothing.", handler: killScripts),
        CommandSpecification(
            "script|load", arity: 3, [.noscript, .stale], .scripting, tips: [.askAllNodes, .allSucceed], since: "2.6.0",
            complexity: "O(N)", "Keeps a script for EVALSHA, on all nodes, and returns the SHA-1 of its source.",
            makeTransactionStep: recordScriptLoadInTransaction
        ) { arguments, _, gateway in
            guard let engine = gateway.scripts.engine else { return .error("ERR this node runs no scripts") }
            let source = arguments.copy(2)
            let hash = SHA1.hexDigest(source)
            // Hold the client's next request until the script is compiled and cached, since it may be an `EVALSHA` of this script.
            return .asyncReply { reply in
                engine.compile(source, hash: hash, on: gateway.eventLoop).assumeIsolated().whenSuccess { error in
                    if error == nil { gateway.scripts.add(source) }
                    reply(error.map { .encoded($0) } ?? .bulk(hash))
                }
            }
        },
        CommandSpecification(
            "script|show", arity: 3, [.noscript], .scripting, since: "8.0.0", "Returns the source of a script."
        ) { arguments, _, gateway in
            guard let source = gateway.scripts.source(forHash: arguments.text(2)) else { throw RequestError.noScript }
            return .reply(.bulk(source))
        },
    ]

    /// Defines one variant of `EVAL source count key … argument …` or `EVALSHA hash …`.
    private static func makeEvalCommand(_ name: String, _ reference: Script.Reference, _ summary: String) -> CommandSpecification {
        let isReadOnly = reference.isReadOnly
        return CommandSpecification(
            name, arity: -3, scriptCallFlags(isReadOnly: isReadOnly), keys: scriptKeyPositions(isReadOnly: isReadOnly), .scripting,
            since: isReadOnly ? "7.0.0" : "2.6.0", complexity: "Depends on the script that is executed.", summary,
            scriptCallKind: .evaluate(reference)
        ) { arguments, client, gateway in .procedure(try makeScriptRequest(arguments, reference, client, gateway)) }
    }

    /// Handles `SCRIPT LOAD` inside `MULTI`. The script enters the nodes' script caches only after the commit, so the transaction keeps a
    /// copy, which an `EVALSHA` later in the same transaction can use.
    private static func recordScriptLoadInTransaction(_ arguments: Arguments, _ client: ClientState, _: Gateway) -> QueuedTransaction
        .ExecStep?
    {
        client.transaction?.recordScriptLoad(source: arguments.copy(2))
        return nil
    }

    static func scriptCallFlags(isReadOnly: Bool) -> [CommandDescription.Flag] {
        (isReadOnly ? [.readonly] : []) + [.noscript, .stale, .skipMonitor, .noMandatoryKeys, .movableKeys]
    }

    static func scriptKeyPositions(isReadOnly: Bool) -> KeyPositions {
        isReadOnly ? .counted(at: 2, .readOnly, .access) : .counted(at: 2, .readWrite, .access, .update)
    }

    /// Whether the arguments of `SCRIPT FLUSH` or `FUNCTION FLUSH` are valid: none, `ASYNC` or `SYNC`.
    static func hasValidFlushArguments(_ arguments: Arguments) -> Bool {
        arguments.count == 2 || arguments.count == 3 && (arguments.isWord(2, "ASYNC") || arguments.isWord(2, "SYNC"))
    }

    static func killScripts(_: Arguments, _: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        guard gateway.scripts.isAnyRunning else { throw RequestError("NOTBUSY No scripts in execution right now.") }
        gateway.scripts.kill()
        return .reply(.ok)
    }

    /// Builds the request that asks the shard's leader to run a script. The call is rewritten as `EVALSHA` with the script's hash, and each
    /// key is combined with the client's database number, as it is in storage.
    static func makeScriptRequest(_ arguments: Arguments, _ reference: Script.Reference, _ client: ClientState, _ gateway: Gateway)
        throws(RequestError) -> ProcedureRequest
    {
        let call = try Script.Call(arguments, reference)
        let source: Procedure.Source
        switch reference {
        case .source:
            let text = Bytes(call.name)
            source = Procedure.Source(hash: gateway.scripts.add(text), text: text)
        case .hash:
            var hash = Bytes(call.name)
            for index in hash.indices where UInt8(ascii: "A")...UInt8(ascii: "Z") ~= hash[index] { hash[index] += 32 }
            source = Procedure.Source(
                hash: hash, text: gateway.scripts.cache.source(of: hash) ?? client.transaction?.loadedScriptsByHash[hash])
        }
        guard let text = source.text else { throw .noScript }
        let keys = try gateway.databaseQualifiedKeys(arguments, 3..<3 + call.keyCount, in: client.databaseForNextRequest)
        let command = reference.isReadOnly ? readOnlyEvalshaName : evalshaCommandName
        let wordBytes = command.count + source.hash.count + arguments.dropFirst(2).byteCount
        let byteCount = text.count + wordBytes + 3 * arguments.count
        let bound = gateway.limits.commandBytesMax
        guard byteCount <= bound else {
            throw RequestError(limit: "ERR a script's call of \(byteCount) bytes is over the limit of \(bound)")
        }
        let words = CopiedArguments(count: arguments.count, byteCount: wordBytes) { index, copy in
            if index < 2 { (index == 0 ? command : source.hash).withUnsafeBytes(copy) } else { copy(arguments[index]) }
        }
        return ProcedureRequest(arguments: words, scriptSource: source, keys: keys)
    }

    private static let evalshaCommandName = Bytes("EVALSHA".utf8)
    private static let readOnlyEvalshaName = Bytes("EVALSHA_RO".utf8)
}
