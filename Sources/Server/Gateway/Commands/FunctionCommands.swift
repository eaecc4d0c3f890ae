import DecreeCommands
import DecreeRDB
import DecreeRESP
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState

/// The commands `FCALL` and `FUNCTION`. Function libraries are stored in the cluster, as replicated data.
enum FunctionCommands {
    static let all: [CommandSpecification] = [
        makeFcallCommand("fcall", isReadOnly: false, "Calls a function."),
        makeFcallCommand("fcall_ro", isReadOnly: true, "Calls a function that only reads."),
        CommandSpecification(
            container: "function", .scripting, since: "7.0.0", "A container for commands about functions.", subcommands),
    ]

    private static let allShardsRoutingTips: [CommandDescription.Tip] = [.askAllShards, .allSucceed]

    private static let subcommands: [CommandSpecification] = [
        CommandSpecification(
            "function|delete", arity: 3, [.noscript, .write], .scripting, tips: allShardsRoutingTips, since: "7.0.0",
            "Deletes a library and its functions."
        ) { arguments, _, _ in .mutation(.changeLibraries(.delete(name: arguments.copy(2))), .ok) },
        CommandSpecification(
            "function|dump", arity: 2, [.noscript], .scripting, since: "7.0.0", complexity: "O(N)",
            "Returns all libraries as one payload."
        ) { _, _, _ in replyFromStoredLibraries { .bulk(LibraryDump.encode($0)) } },
        CommandSpecification(
            "function|flush", arity: -2, [.noscript, .write], .scripting, tips: allShardsRoutingTips, since: "7.0.0", complexity: "O(N)",
            "Deletes all libraries and functions."
        ) { arguments, _, _ in
            guard arguments.count <= 3 else { throw tooManyArgumentsError(arguments) }
            guard ScriptCommands.hasValidFlushArguments(arguments) else {
                throw RequestError("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
            }
            return .mutation(.changeLibraries(.load([], .flush)), .ok)
        },
        .makeHelpSubcommand("function", .scripting, categories: [.scripting], since: "7.0.0"),
        CommandSpecification(
            "function|kill", arity: 2, [.noscript, .allowBusy], .scripting, tips: [.askAllShards, .oneSucceeds], since: "7.0.0",
            "Ends the scripts and functions that are running. They have written nothing.", handler: ScriptCommands.killScripts),
        CommandSpecification(
            "function|list", arity: -2, [.noscript], .scripting, tips: [.anyOrder], since: "7.0.0", complexity: "O(N)",
            "Returns information about all libraries.", handler: listLibraries),
        // Syntax: `FUNCTION LOAD [REPLACE] source`.
        CommandSpecification(
            "function|load", arity: -3, [.noscript, .write, .denyoom], .scripting, tips: allShardsRoutingTips, since: "7.0.0",
            "Creates a library."
        ) { arguments, _, _ in
            for index in 2..<arguments.count - 1 where !arguments.isWord(index, "REPLACE") {
                throw RequestError("ERR Unknown option given: \(arguments.prefix(index))")
            }
            return .loadLibraries([arguments.copy(arguments.count - 1)], arguments.count > 3 ? .replace : .append, repliesWithName: true)
        },
        CommandSpecification(
            "function|restore", arity: -3, [.noscript, .write, .denyoom], .scripting, tips: allShardsRoutingTips, since: "7.0.0",
            complexity: "O(N)", "Creates the libraries of a payload.", handler: restoreLibraries),
        CommandSpecification(
            "function|stats", arity: 2, [.noscript, .allowBusy], .scripting, tips: [.anyOutput, .askAllShards, .answerSpecially],
            since: "7.0.0", "Returns how many libraries and functions there are."
        ) { _, _, _ in replyFromStoredLibraries(functionStatsReply) },
    ]

    /// Defines `FCALL` or `FCALL_RO`, whose form is `FCALL function count key … argument …`.
    private static func makeFcallCommand(_ name: String, isReadOnly: Bool, _ summary: String) -> CommandSpecification {
        CommandSpecification(
            name, arity: -3, ScriptCommands.scriptCallFlags(isReadOnly: isReadOnly),
            keys: ScriptCommands.scriptKeyPositions(isReadOnly: isReadOnly),
            .scripting,
            since: "7.0.0", complexity: "Depends on the function that is executed.", summary,
            scriptCallKind: .callFunction(isReadOnly: isReadOnly)
        ) { arguments, client, gateway in
            .procedure(
                ProcedureRequest(arguments: CopiedArguments(arguments), keys: try fcallStorageKeys(arguments, client, gateway)))
        }
    }

    /// Returns the keys of an `FCALL` request as they are stored: each name combined with the client's database number.
    static func fcallStorageKeys(_ arguments: Arguments, _ client: ClientState, _ gateway: Gateway) throws(RequestError)
        -> [[UInt8]]
    {
        let count = try Script.Call(function: arguments).keyCount
        return try gateway.databaseQualifiedKeys(arguments, 3..<3 + count, in: client.databaseForNextRequest)
    }

    private static func tooManyArgumentsError(_ arguments: Arguments) -> RequestError {
        RequestError("ERR unknown subcommand or wrong number of arguments for '\(arguments.prefix(1))'. Try FUNCTION HELP.")
    }

    private static func replyFromStoredLibraries(_ reply: @escaping @Sendable ([FunctionLibrary]) -> Reply) -> Action {
        .query(.command(.query(.libraries)), .values { reply($0.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }) })
    }

    /// Returns the error for a `FUNCTION LOAD` or `FUNCTION RESTORE` that failed on a name conflict. It names the library or function that
    /// already exists. Returns nil if that has been deleted since the failure.
    static func nameConflictError(of loaded: [FunctionLibrary], with stored: [Bytes?], _ policy: LibraryChange.Policy, isRestore: Bool)
        -> String?
    {
        func text(_ name: Bytes) -> String { String(decoding: name, as: UTF8.self) }
        let names = Set<Bytes>(loaded.map(\.name))
        let existing = stored.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }
        if policy == .append, let library = existing.first(where: { names.contains($0.name) }) {
            return isRestore ? "ERR Library \(text(library.name)) already exists" : "ERR Library '\(text(library.name))' already exists"
        }
        let taken = Set<String>(existing.filter { !names.contains($0.name) }.flatMap(\.functions).map { text($0.name).lowercased() })
        let functions = loaded.flatMap(\.functions).map { text($0.name) }
        return functions.first { taken.contains($0.lowercased()) }.map { "ERR Function \($0) already exists" }
    }

    private static func functionStatsReply(of libraries: [FunctionLibrary]) -> Reply {
        let counts: [Reply] = [
            .text("libraries_count"), .integer(Int64(libraries.count)),
            .text("functions_count"), .integer(Int64(libraries.reduce(0) { $0 + $1.functions.count })),
        ]
        return .map([.text("running_script"), .null, .text("engines"), .map([.text("LUA"), .map(counts)])])
    }

    /// Handles `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`.
    private static func listLibraries(_ arguments: Arguments, _: ClientState, _: Gateway) throws(RequestError) -> Action {
        var pattern = [UInt8]?.none
        var withCode = false
        var index = 2
        while index < arguments.count {
            if arguments.isWord(index, "WITHCODE"), !withCode {
                withCode = true
            } else if arguments.isWord(index, "LIBRARYNAME"), pattern == nil {
                index += 1
                guard index < arguments.count else { throw RequestError("ERR library name argument was not given") }
                pattern = arguments.copy(index)
            } else {
                throw RequestError("ERR Unknown argument \(arguments.prefix(index))")
            }
            index += 1
        }
        let glob = pattern.map { Glob($0) }
        return replyFromStoredLibraries { [withCode] all in
            .array(all.filter { glob?.matches($0.name) ?? true }.map { $0.functionListEntry(withCode: withCode) })
        }
    }

    /// Handles `FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]`.
    private static func restoreLibraries(_ arguments: Arguments, _: ClientState, _ gateway: Gateway) throws -> Action {
        guard arguments.count <= 4 else { throw tooManyArgumentsError(arguments) }
        var policy = LibraryChange.Policy.append
        if arguments.count > 3 {
            if arguments.isWord(3, "FLUSH") {
                policy = .flush
            } else if arguments.isWord(3, "REPLACE") {
                policy = .replace
            } else if !arguments.isWord(3, "APPEND") {
                throw RequestError("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
            }
        }
        if let libraries = LibraryDump.decode(arguments.copy(2)) {
            return .loadLibraries(libraries.map(\.source), policy, repliesWithName: false)
        }
        let sources = try DumpPayload.librarySources(in: arguments.copy(2), bytesMax: gateway.limits.commandBytesMax)
        return .loadLibraries(sources, policy, repliesWithName: false)
    }
}

extension FunctionLibrary {
    fileprivate func functionListEntry(withCode: Bool) -> Reply {
        let functions = functions.map { function in
            Reply.map([
                .text("name"), .bulk(function.name), .text("description"), function.description.map { .bulk($0) } ?? .null,
                .text("flags"), .set(function.isReadOnly ? [.simple("no-writes")] : []),
            ])
        }
        return .map(
            [.text("library_name"), .bulk(name), .text("engine"), .text("LUA"), .text("functions"), .array(functions)]
                + (withCode ? [.text("library_code"), .bulk(source)] : []))
    }
}
