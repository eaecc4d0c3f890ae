import ArgumentParser
import DecreeOperator

struct Recover: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Turn the last surviving node into a cluster of its own, after all others are lost for good.",
        discussion: """
            That node has to run, and --endpoint has to name it. Without --lost the command only says what may be missing. The node keeps its former \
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
