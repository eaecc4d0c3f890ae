import ArgumentParser
import Operator

struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make a node's directory of a backup: once for each node of a new cluster, before any of them is started.",
        discussion: """
            The shards and their keys have to be those of the backup. The new cluster's replicas are new lives: they can't be taken for those \
            of the old one.
            """)

    @Option(help: "What decree backup made: a directory, or the file of a single shard.", completion: .file())
    var from: String

    @Option(help: "The new cluster's file. By default that of the backup, which the directory then gets.", completion: .file())
    var config: String?

    @Option(help: "The name of the node in it.")
    var node: String

    @Option(
        help: "The node's directory; must not be there yet, or be empty, or hold a restore that did not finish.", completion: .directory)
    var data: String

    func run() throws {
        try NodeRestore(backup: from, configurationPath: config, nodeName: node, directory: data).run()
    }
}
