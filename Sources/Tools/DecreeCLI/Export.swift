import ArgumentParser
import DecreeBackup
import DecreeRDB

struct Export: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Convert a backup to an RDB file, which Redis and Valkey load.")

    @Option(
        help:
            "What decree backup made, - for its stream on standard input, or the directory of a stopped node. Repeat it for several nodes.",
        completion: .file())
    var from: [String]

    @Option(help: ArgumentHelp("A new file, or - for standard output.", valueName: "dump.rdb"))
    var out: String

    @Option(
        name: .customLong("for"),
        help: ArgumentHelp(
            "The server that loads it. Only some keys need that, and the command says so.", valueName: "server"))
    var dialect: RDBDialect = .common

    @Flag(help: "Leave the function libraries out.")
    var withoutFunctions: Bool = false

    @OptionGroup var selection: KeyOptions
    @OptionGroup var instant: InstantOptions
    @OptionGroup var completeness: CompletenessOptions
    @OptionGroup var log: LogOptions

    func validate() throws { try from.validateAsSources() }

    func run() throws {
        try log.use()
        try BackupExport(selection.filter, dialect: dialect, includesLibraries: !withoutFunctions).run(
            from: from, at: instant.point, requiring: completeness.keysThatMustBeComplete(selection.filter), to: out)
    }
}

extension RDBDialect: ExpressibleByArgument {}
