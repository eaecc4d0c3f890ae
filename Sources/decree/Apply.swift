import ArgumentParser
import Node

struct Apply: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Change a running cluster to what the cluster file says.",
        discussion: """
            The command gives the file to the nodes, splits shards, and moves replicas. It first prints what it is going to do. It can be \
            interrupted at any time, and run again from anywhere.
            """)

    @Option(help: "The cluster file.", completion: .file())
    var config: String

    @Flag(help: "Only print what would happen.")
    var plan = false

    @Option(help: ArgumentHelp("How long a move may stand still.", valueName: "seconds"))
    var wait = 60

    @OptionGroup var login: Login

    func run() throws {
        var change = try ClusterChange(configurationPath: config, access: login.access(endpoint: ""), waitSeconds: wait, say: printNow)
        if try change.showPlan(), !plan { try change.run() }
    }
}
