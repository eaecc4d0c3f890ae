import ArgumentParser
import DecreeOperator

struct Apply: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Change a running cluster to what the cluster file says.",
        discussion: """
            The command writes the file into the map, splits shards, and moves replicas and leaders. It first prints what it is going to do. It can be \
            interrupted at any time, and run again from anywhere.
            """)

    @Option(help: "The cluster file.", completion: .file())
    var config: String

    @Option(
        help: ArgumentHelp("The client address of any node, if those in the file are new or out of reach.", valueName: "host:port"))
    var endpoint: String?

    @Flag(help: "Only print what would happen.")
    var plan = false

    @Option(
        help: ArgumentHelp("Give up if a move makes no progress for this long. By default 60.", valueName: "seconds"),
        transform: OptionValue.seconds)
    var wait: Int = 60

    @Option(help: "Refuse if the map has changed since this epoch, which --plan shows.")
    var epoch: Int?

    @OptionGroup var login: Login

    @OptionGroup var log: LogOptions

    func run() throws {
        try log.use()
        var change = try ClusterChange(
            configurationPath: config, access: login.access(endpoint: endpoint ?? Variable.endpoint.text ?? ""), epoch: epoch,
            waitSeconds: wait)
        let hasWork = try change.showPlan()
        guard !plan else { return }
        if hasWork { try change.run() } else { try change.deleteRemovedShards() }
    }
}
