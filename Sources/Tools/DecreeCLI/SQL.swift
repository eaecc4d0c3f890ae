import ArgumentParser
import DecreeClusterFile
import DecreeInspection
import Glibc

struct SQL: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sql",
        abstract: "Open the sqlite3 shell, read-only, on all shards of a node or a backup.",
        discussion: """
            SELECT * FROM guide lists the views, and says what each shows. \
            For example: decree sql decree-data -box "SELECT * FROM key_sizes ORDER BY bytes DESC LIMIT 10"
            """)

    @Option(help: "Only this shard. It may be repeated. Write it before the directory.")
    var shard: [String] = []

    @Flag(help: "Accept an answer although the node lacks some shards or recent writes. Write it before the directory.")
    var partial: Bool = false

    @Flag(help: "Fill the view 'writes' even from logs above 32 MiB. Write it before the directory.")
    var writes: Bool = false

    @OptionGroup var instant: InstantOptions
    @OptionGroup var start: SinceOption

    @Argument(help: "The directory of a node, whether it runs or not, or any backup. By default DECREE_DATA.", completion: .file())
    var directory: String?

    @Argument(parsing: .captureForPassthrough, help: "Options and queries for sqlite3.")
    var arguments: [String] = []

    mutating func validate() {
        // Everything after the directory was captured for sqlite3. Take these options back, since sqlite3 does not have them.
        instant.until = takeOption("--until") ?? instant.until
        instant.before = takeOption("--before") ?? instant.before
        start.since = takeOption("--since") ?? start.since
        // If DECREE_DATA is set, the directory is optional, so the first argument may be the query.
        guard Variable.data.text != nil, let first = directory, first.contains(" "), access(first, F_OK) != 0 else { return }
        (directory, arguments) = (nil, [first] + arguments)
    }

    private mutating func takeOption(_ name: String) -> String? {
        guard let index = arguments.dropLast().firstIndex(of: name) else { return nil }
        defer { arguments.removeSubrange(index...index + 1) }
        return arguments[index + 1]
    }

    func run() throws {
        guard let directory = directory ?? Variable.data.text else { throw ExitFailure.usage("name the directory of a node, or a backup") }
        let code = try SQLShell.run(
            arguments, on: directory, at: instant.point, since: start.time, selectedShards: shard, allowsPartialAnswer: partial,
            readsLogs: writes)
        if code != 0 { throw ExitCode(code) }
    }
}
