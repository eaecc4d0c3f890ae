import DecreeClient
import ArgumentParser
import DecreeBackup
import DecreeClusterFile
import DecreeUndo

struct UndoCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Give each key that some commands have changed its value from just before, while the cluster serves.",
        discussion: """
            Choose the commands by their names in decree history, or by --since and further conditions. It only shows its plan, until you add \
            --yes. A key that was written since is a conflict: it is left alone, and the command exits with 65.
            """)

    @Argument(help: ArgumentHelp("A command as decree history names it, such as shard1:4711 or shard1:4711.2.", valueName: "name"))
    var names: [String] = []

    @Option(
        help: ArgumentHelp("The directory of decree backup --follow, or of a node. By default DECREE_DATA.", valueName: "path"),
        completion: .directory)
    var from: String?

    @Option(
        help: ArgumentHelp(
            "Choose the commands from this time on: 2026-03-01T14:30:00Z, '10m ago', or what date prints.", valueName: "time"))
    var since: String?

    @Option(help: ArgumentHelp("Ignore the commands after this time.", valueName: "time"))
    var until: String?

    @Option(help: ArgumentHelp("Only this command, such as DEL. It may be repeated.", valueName: "name"))
    var command: [String] = []

    @Option(help: ArgumentHelp("Only the commands of this node's clients. It may be repeated.", valueName: "name"))
    var node: [String] = []

    @OptionGroup(title: "Only the commands that write one of these keys") var selection: KeyOptions

    @Flag(help: "Also put back the keys that were written since. Those writes are lost.")
    var overwrite = false

    @Flag(help: "Change the keys.")
    var yes = false

    @Flag(help: "Print one JSON document, with all commands and keys.")
    var json = false

    @OptionGroup var connection: Connection
    @OptionGroup var log: LogOptions

    func validate() throws { _ = try choice }

    private var choice: CommandChoice {
        get throws {
            guard names.isEmpty else {
                guard since == nil, until == nil, command.isEmpty, node.isEmpty, selection.filter.matchesAllNames, selection.database == nil
                else {
                    throw ValidationError("the names of commands do not go with --since and its conditions")
                }
                return .names(try names.map(Self.name))
            }
            guard let since else { throw ValidationError("choose commands: by their names in decree history, or with --since") }
            let first = try OptionValue.instant(since, of: "--since")
            let last = try until.map { try OptionValue.instant($0, of: "--until") } ?? .max
            guard first <= last else { throw ValidationError("--until is earlier than --since") }
            return .span(CommandChoice.Span(times: first...last, keys: selection.filter, commandNames: command, nodes: node))
        }
    }

    private static func name(_ text: String) throws -> CommandName {
        guard let name = CommandName(text) else {
            throw ValidationError("'\(text)' names no command: write a shard and a slot, as in shard1:4711")
        }
        return name
    }

    func run() throws {
        try log.use()
        guard let path = from ?? Variable.data.text else {
            throw ExitFailure.usage("name the directory of a continuous backup or of a node with --from")
        }
        var options = Undo.Options()
        options.isConfirmed = yes
        options.overwritesConflicts = overwrite
        options.isJSON = json
        try Undo.run(choice, from: path, into: connection.access, options)
    }
}
