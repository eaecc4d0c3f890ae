import ArgumentParser
import DecreeClusterFile
import DecreeInspection
import Glibc

struct SQL: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "sql",
        abstract: "Open the sqlite3 shell, read-only, on all shards of a node or a backup.",
        discussion: """
            SELECT * FROM guide lists the views, and says what each shows. \
            For example: decree sql decree-data -box "SELECT * FROM key_sizes ORDER BY bytes DESC LIMIT 10"
            """)

    @Option(help: "Only this shard. It may be repeated. Write it before the directory.")
    var shard: [String] = []

    @Flag(help: "Answer from the shards that the node has, although it lacks others. Write it before the directory.")
    var partial: Bool = false

    @Flag(help: "Fill the view 'writes' even from logs above 32 MiB. Write it before the directory.")
    var writes: Bool = false

    @Argument(help: "The directory of a node, whether it runs or not, or a backup. By default DECREE_DATA.", completion: .file())
    var directory: String?

    @Argument(parsing: .captureForPassthrough, help: "Options and queries for sqlite3.")
    var arguments: [String] = []

    mutating func validate() {
        // With the variable, the first word may be the query.
        guard Variable.data.text != nil, let first = directory, first.contains(" "), access(first, F_OK) != 0 else { return }
        (directory, arguments) = (nil, [first] + arguments)
    }

    func run() throws {
        guard let directory = directory ?? Variable.data.text else { throw ExitFailure.usage("name the directory of a node, or a backup") }
        let shell: SQLShell = try SQLShell(directory, only: shard, isPartial: partial)
        let code: Int32 = try shell.run(arguments, readsLogs: writes)
        if code != 0 { throw ExitCode(code) }
    }
}
