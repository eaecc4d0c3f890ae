import ArgumentParser
import DecreeBackup

struct Backup: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Save a consistent copy of each shard as a SQLite file, while the cluster serves.",
        discussion: "The directory gets SHARD.sqlite for each shard, cluster.yaml, and backup.json, which lists their sizes and hashes.")

    @OptionGroup var connection: Connection

    @Option(
        help: ArgumentHelp(
            "A new or empty directory, or - for a tar archive on standard output. For a single shard a file may be named.",
            valueName: "directory-or-file.sqlite"))
    var out: String

    @Flag(help: "Continue if a shard has no leader. Its last writes may be missing then, also its parts of transactions.")
    var withoutMajority: Bool = false

    @Flag(help: "Keep running, and add the logs, so that decree restore can go back to any instant. It continues in the same directory.")
    var follow: Bool = false

    @Option(
        help: ArgumentHelp("How far back --follow reaches at least, as in 90m, 24h or 7d. By default 24h.", valueName: "time"),
        transform: OptionValue.secondsRequiringUnit)
    var keep: Int?

    @OptionGroup var log: LogOptions

    func validate() throws {
        guard follow || keep == nil else { throw ValidationError("--keep needs --follow") }
        guard !follow || out != StandardStream.path else {
            throw ValidationError("--follow needs a directory, which you may copy at any time")
        }
        guard !follow || !withoutMajority else { throw ValidationError("--follow does not go with --without-majority") }
    }

    func run() throws {
        try log.use()
        guard !follow else {
            return try ContinuousBackup(out: out, retentionSeconds: keep ?? 86_400, access: { try connection.access }).run()
        }
        try ClusterBackup(access: connection.access, out: out, needsLeaders: !withoutMajority).run()
    }
}
