import ArgumentParser
import DecreeOperator

struct Replace: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make a node that has lost its directory a member of its shards again.",
        discussion: """
            Start the node with an empty directory first. It joins as a learner, catches up from a snapshot, and then votes; \
            the other nodes go on meanwhile.
            """)

    @OptionGroup var connection: Connection

    @Option(help: "The name of the node in the cluster file.")
    var node: String

    @Option(help: ArgumentHelp("How long to wait until it votes. By default 60.", valueName: "seconds"), transform: OptionValue.seconds)
    var wait: Int = 60

    @Flag(help: "Let the shards that were lost with this node's directory begin again, without their keys.")
    var empty: Bool = false

    @OptionGroup var log: LogOptions

    func run() throws {
        try log.use()
        var replacement = try NodeReplacement(access: connection.access, node: node, waitSeconds: wait, beginsEmptyShards: empty)
        try replacement.run()
    }
}
