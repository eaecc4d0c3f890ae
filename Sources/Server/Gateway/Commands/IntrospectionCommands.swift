import DecreeCommands
import DecreeRESP
import DecreeRows

/// The `COMMAND` command and its subcommands, which describe the commands that Decree supports.
enum IntrospectionCommands {
    /// The most command names that `COMMAND INFO` or `COMMAND DOCS` accepts. The limit bounds the reply, in which each name yields
    /// thousands of bytes.
    private static let commandNamesPerRequestMax = 256
    private static var tooManyNamesError: Action {
        .error("ERR more than \(commandNamesPerRequestMax) arguments; without a name all commands are returned")
    }

    static let containerCommand = CommandSpecification(
        "command", arity: -1, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder], since: "2.8.13",
        complexity: "O(N)", "Returns detailed information about all commands.", subcommands: subcommands
    ) { _, _, _ in .reply(.array(CommandTable.all.map(\.commandInfoReply))) }

    private static let subcommands: [CommandSpecification] = [
        CommandSpecification(
            "command|count", arity: 2, [.loading, .stale], .server, categories: [.connection], since: "2.8.13",
            "Returns a count of commands."
        ) { _, _, _ in .reply(.integer(Int64(CommandTable.all.count))) },
        // Syntax: `COMMAND DOCS [name …]`. Unknown names are left out of the reply.
        CommandSpecification(
            "command|docs", arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder], since: "7.0.0",
            complexity: "O(N)", "Returns documentary information about one, multiple or all commands."
        ) { arguments, _, _ in
            guard arguments.count - 2 <= commandNamesPerRequestMax else { return tooManyNamesError }
            let commands =
                arguments.count > 2
                ? (2..<arguments.count).compactMap { CommandTable.findByFullName(arguments.text($0)) } : CommandTable.all
            return .reply(.map(commands.flatMap { [.text($0.name), $0.commandDocsReply] }))
        },
        // Syntax: `COMMAND GETKEYS command [argument …]`.
        CommandSpecification(
            "command|getkeys", arity: -3, [.loading, .stale], .server, categories: [.connection], since: "2.8.13", complexity: "O(N)",
            "Returns the keys that a whole command names."
        ) { arguments, _, _ in .reply(.array(try keysAndAccessFlags(of: arguments.dropFirst(2)).map { .bulk($0.key) })) },
        CommandSpecification(
            "command|getkeysandflags", arity: -3, [.loading, .stale], .server, categories: [.connection], since: "7.0.0",
            complexity: "O(N)",
            "Returns the keys that a whole command names, and how it uses each."
        ) { arguments, _, _ in
            .reply(
                .array(
                    try keysAndAccessFlags(of: arguments.dropFirst(2)).map {
                        .array([.bulk($0.key), .set($0.flags.map { .simple($0.rawValue) })])
                    }))
        },
        .makeHelpSubcommand("command", .server, categories: [.connection]),
        CommandSpecification(
            "command|info", arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder], since: "2.8.13",
            complexity: "O(N)", "Returns information about one, multiple or all commands."
        ) { arguments, _, _ in
            guard arguments.count - 2 <= commandNamesPerRequestMax else { return tooManyNamesError }
            guard arguments.count > 2 else { return .reply(.array(CommandTable.all.map(\.commandInfoReply))) }
            return .reply(.array((2..<arguments.count).map { CommandTable.findByFullName(arguments.text($0))?.commandInfoReply ?? .null }))
        },
        CommandSpecification(
            "command|list", arity: -2, [.loading, .stale], .server, categories: [.connection], tips: [.anyOrder], since: "7.0.0",
            complexity: "O(N)", "Returns a list of command names, or FILTERBY ACLCAT, MODULE or PATTERN.", handler: listCommands),
    ]

    private static func keysAndAccessFlags(of request: Arguments) throws(RequestError) -> [(key: Key, flags: [KeyPositions.Access])] {
        guard let command = CommandTable.find(request[0]) else { throw RequestError("ERR Invalid command specified") }
        guard command.acceptsArgumentCount(request.count) else {
            throw RequestError("ERR Invalid number of arguments specified for command")
        }
        let named = try CommandTable.command(of: request) ?? command
        let used = named.usedKeys(request)
        // A command with a key count, such as `EVAL`, may name zero keys, so an empty list is no error for it.
        guard !used.uses.isEmpty || named.keys.runs.contains(where: \.hasKeyCount) else {
            throw RequestError("ERR The command has no key arguments")
        }
        return used.uses.indices.map { (used.uses[$0].key, used.flags(at: $0)) }
    }

    /// Handles `COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>]`.
    private static func listCommands(_ arguments: Arguments, _: ClientState, _: Gateway) throws(RequestError) -> Action {
        if arguments.count == 2 { return .reply(.array(CommandTable.allWithSubcommands.map { .text($0.name) })) }
        guard arguments.count == 5, arguments.isWord(2, "FILTERBY") else { throw .syntax }
        let isWanted: (CommandSpecification) -> Bool
        if arguments.isWord(3, "PATTERN") {
            let pattern = Glob(Array(arguments.text(4).lowercased().utf8))
            isWanted = { pattern.matches(Array($0.name.utf8)) }
        } else if arguments.isWord(3, "ACLCAT") {
            let category = arguments.text(4).lowercased()
            isWanted = { $0.categories.contains { $0.rawValue == category } }
        } else if arguments.isWord(3, "MODULE") {
            isWanted = { _ in false }
        } else {
            throw .syntax
        }
        return .reply(.array(CommandTable.allWithSubcommands.filter(isWanted).map { .text($0.name) }))
    }
}

extension CommandSpecification {
    fileprivate var commandInfoReply: Reply {
        let name = self.name
        let arity = self.arity
        let flags = self.flags
        let keys = self.keys
        let categories = self.categories
        let tips = self.tips
        return .array([
            .text(name), .integer(Int64(arity)), .set(flags.map { .simple($0.rawValue) }),
            .integer(Int64(keys.first)), .integer(Int64(keys.last)), .integer(Int64(keys.step)),
            .set(categories.map { .simple("@" + $0.rawValue) }), .set(tips.map { .text($0.rawValue) }),
            .set(keys.runs.map(\.keySpecificationReply)), .set(subcommands.map(\.commandInfoReply)),
        ])
    }

    fileprivate var commandDocsReply: Reply {
        var items: [Reply] = [
            .text("summary"), .text(self.summary), .text("since"), .text(self.since), .text("group"), .text(self.group.rawValue),
            .text("complexity"), .text(self.complexity),
        ]
        if !subcommands.isEmpty {
            items += [.text("subcommands"), .map(subcommands.flatMap { [.text($0.name), $0.commandDocsReply] })]
        }
        return .map(items)
    }
}

extension KeyPositions.Run {
    /// The key specification that `COMMAND INFO` shows for this range of key arguments, in the format of Redis 7.
    fileprivate var keySpecificationReply: Reply {
        .map([
            .text("flags"), .set(access.map { .simple($0.rawValue) }),
            .text("begin_search"),
            .map([
                .text("type"), .text(followsStreamsKeyword ? "keyword" : "index"), .text("spec"),
                .map(followsStreamsKeyword ? beginSearchByKeyword : beginSearchByIndex),
            ]),
            .text("find_keys"),
            .map([
                .text("type"), .text(hasKeyCount ? "keynum" : "range"), .text("spec"),
                .map(hasKeyCount ? findKeysByKeyCount : findKeysByRange),
            ]
            ),
        ])
    }

    private var beginSearchByIndex: [Reply] { [.text("index"), .integer(Int64(first))] }
    private var beginSearchByKeyword: [Reply] { [.text("keyword"), .text("STREAMS"), .text("startfrom"), .integer(1)] }

    private var findKeysByRange: [Reply] {
        [
            .text("lastkey"), .integer(Int64(followsStreamsKeyword ? -1 : last < 0 ? last : last - first)), .text("keystep"),
            .integer(Int64(step)),
            .text("limit"), .integer(followsStreamsKeyword ? 2 : 0),
        ]
    }

    private var findKeysByKeyCount: [Reply] {
        [.text("keynumidx"), .integer(0), .text("firstkey"), .integer(1), .text("keystep"), .integer(Int64(step))]
    }
}
