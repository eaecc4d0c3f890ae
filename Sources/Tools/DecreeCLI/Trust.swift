import ArgumentParser
import DecreeOperator

struct Trust: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Say which node's table is right, where tables differ and no majority has the same.",
        discussion: """
            decree status names them. Compare the keys with decree sql on each node before you decide: the others' tables are \
            discarded, and rebuilt from the right one.
            """)

    @OptionGroup var connection: Connection

    @Option(help: "The name of the node whose table is right.")
    var node: String

    @Option(help: ArgumentHelp("Only this shard. By default all shards whose tables differ.", valueName: "name"))
    var shard: String?

    func run() throws { try TableTrust.run(access: connection.access, node: node, shard: shard) }
}
