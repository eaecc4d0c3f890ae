import DecreeCommands
import DecreeRESP

enum CommandTable {
    static let all: [CommandSpecification] = [
        ConnectionCommands.all, dataCommands, containerCommands, TransactionCommands.all, PubSubCommands.all, ScriptCommands.all,
        FunctionCommands.all,
        ACLCommands.all, ServerCommands.all, LatencyAndMemoryCommands.all, ClusterCommands.all, [SentinelCommands.containerCommand],
        [
            ClientCommands.containerCommand, IntrospectionCommands.containerCommand, ConfigCommands.containerCommand,
            DecreeCommands.containerCommand,
        ],
    ].flatMap { (commands: [CommandSpecification]) in commands }

    /// Each command, followed by its subcommands.
    static let allWithSubcommands: [CommandSpecification] = all.flatMap { [$0] + $0.subcommands }

    private static let bucketCount: Int = 1024

    /// A hash table of the commands, with open addressing and linear probing. It is not a `Dictionary`, whose hashing would take a tenth of
    /// the time of a pipelined `GET`.
    private static let byName: [(name: PackedCommandName, command: CommandSpecification)?] = {
        precondition(all.count <= bucketCount / 2, "a look-up soon meets an empty place")
        var table: [(name: PackedCommandName, command: CommandSpecification)?] = Array(repeating: nil, count: bucketCount)
        for command in all {
            guard let name = PackedCommandName(command.name) else { continue }
            var bucket = name.commandTableHash % bucketCount
            while table[bucket] != nil { bucket = (bucket + 1) % bucketCount }
            table[bucket] = (name, command)
        }
        return table
    }()

    static func find(_ bytes: UnsafeRawBufferPointer) -> CommandSpecification? { PackedCommandName(bytes).flatMap(find) }

    private static func find(_ name: PackedCommandName) -> CommandSpecification? {
        var bucket = name.commandTableHash % bucketCount
        while let entry = byName[bucket] {
            if entry.name == name { return entry.command }
            bucket = (bucket + 1) % bucketCount
        }
        return nil
    }

    /// Finds a command, or a subcommand by its full name: `client|list`.
    static func findByFullName(_ name: String) -> CommandSpecification? {
        guard let bar = name.firstIndex(of: "|") else { return find(name) }
        return find(String(name[..<bar]))?.subcommands.first { $0.name == name.lowercased() }
    }

    /// Returns the command or subcommand that a request names, or nil for an unknown command. Throws for an unknown subcommand or a wrong
    /// number of arguments.
    static func command(of arguments: Arguments) throws(RequestError) -> CommandSpecification? {
        guard let command = find(arguments[0]) else { return nil }
        guard command.acceptsArgumentCount(arguments.count) else { throw .wrongArity(command.name) }
        guard !command.subcommands.isEmpty, arguments.count > 1 else { return command }
        guard let subcommand = command.subcommands.first(where: { arguments.text(1).lowercased() == $0.subcommandName }) else {
            throw RequestError("ERR unknown subcommand '\(arguments.prefix(1))'. Try \(command.name.uppercased()) HELP.")
        }
        guard subcommand.acceptsArgumentCount(arguments.count) else { throw .wrongArity(subcommand.name) }
        return subcommand
    }

    private static func find(_ name: String) -> CommandSpecification? { PackedCommandName(name).flatMap(find) }

    private static let dataCommands: [CommandSpecification] = Catalog.commands.filter { !$0.description.name.contains("|") }.map {
        .init($0)
    }

    private static let containerCommands: [CommandSpecification] = [
        CommandSpecification(
            container: "object", .generic, since: "2.2.3", "A container for object introspection commands.",
            [.makeHelpSubcommand("object", .generic, categories: [.keyspace], since: "6.2.0")]),
        CommandSpecification(
            container: "xgroup", .stream, since: "5.0.0", "A container for commands about groups of consumers.",
            [.makeHelpSubcommand("xgroup", .stream, categories: [.stream])]),
        CommandSpecification(
            container: "xinfo", .stream, since: "5.0.0", "A container for questions about streams.",
            [.makeHelpSubcommand("xinfo", .stream, categories: [.stream])]),
    ]
}
