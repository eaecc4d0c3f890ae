import ArgumentParser
import Operator

struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Copy each shard's table, at one slot, into a plain SQLite file, while the cluster goes on.",
        discussion: "The directory gets SHARD.sqlite for each shard, and backup.json, which says what they are.")

    @OptionGroup var connection: Connection

    @Option(
        help: ArgumentHelp(
            "A directory that is not there yet; for a single shard a file may be named.", valueName: "directory-or-file.sqlite"))
    var out: String

    func run() throws {
        try ClusterBackup(access: connection.access, out: out).run()
    }
}
