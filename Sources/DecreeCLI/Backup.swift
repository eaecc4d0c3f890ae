import ArgumentParser
import Operator

struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Copy each shard into a plain SQLite file, with whole transactions, while the cluster goes on.",
        discussion: "The directory gets SHARD.sqlite for each shard, cluster.yaml, and backup.json, which says what they are.")

    @OptionGroup var connection: Connection

    @Option(
        help: ArgumentHelp(
            "A directory that is not there yet; for a single shard a file may be named.", valueName: "directory-or-file.sqlite"))
    var out: String

    @Flag(help: "Go on if a shard has no leader. Its last writes may be missing then, also its parts of transactions.")
    var withoutMajority: Bool = false

    func run() throws {
        try ClusterBackup(access: connection.access, out: out, needsLeaders: !withoutMajority).run()
    }
}
