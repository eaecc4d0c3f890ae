import ArgumentParser
import DecreeBackup
import DecreeRDB

struct Export: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        abstract: "Convert a backup to an RDB file, which Redis and Valkey load.")

    @Option(help: "What decree backup made: a directory, the file of a single shard, or - for standard input.", completion: .file())
    var from: String

    @Option(help: ArgumentHelp("A new file, or - for standard output.", valueName: "dump.rdb"))
    var out: String

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp(
            "The server that loads it. Only some keys need that, and the command says so.", valueName: "server"))
    var dialect: RDBDialect = .common

    @Flag(help: "Leave the function libraries out.")
    var withoutFunctions: Bool = false

    @OptionGroup var log: LogOptions

    func run() throws {
        try log.use()
        try BackupExport.run(from: from, to: out, dialect: dialect, includesLibraries: !withoutFunctions)
    }
}

extension RDBDialect: ExpressibleByArgument {}
