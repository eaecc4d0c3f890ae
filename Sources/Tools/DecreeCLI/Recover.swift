import ArgumentParser
import DecreeOperator

struct Recover: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        abstract: "Make a serving cluster of the last node, after all others are lost for good.",
        discussion: """
            The endpoint is that node's, and it has to run. Without --lost the command only says what may be missing. The node keeps its former \
            files.
            """)

    @OptionGroup var connection: Connection

    @Option(help: ArgumentHelp("All other nodes. They must never run with their directories again.", valueName: "name,name"))
    var lost: [String] = []

    @OptionGroup var log: LogOptions

    func run() throws {
        try log.use()
        try MajorityRecovery(access: connection.access).run(lost: lost.flatMap { $0.split(separator: ",") }.map(String.init))
    }
}
