import ArgumentParser
import DecreeClient
import DecreeOperator

struct Balance: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Say how the cluster file could spread replicas and leaders more evenly, and which shards to split.",
        discussion: "Without --apply it only prints what to change in the file.")

    @Option(help: "The cluster file.", completion: .file())
    var config: String

    @Option(help: ArgumentHelp("The client address of any node, if those in the file are out of reach.", valueName: "host:port"))
    var endpoint: String?

    @Flag(help: "Only print what to change, as without --apply.")
    var plan = false

    @Option(help: ArgumentHelp("Only split this shard in the middle, whatever its size.", valueName: "shard"))
    var split: [String] = []

    @Option(help: ArgumentHelp("Only move all replicas off this node, which may be down, and mark it as drained.", valueName: "node"))
    var drain: [String] = []

    @OptionGroup var login: Login

    @OptionGroup var log: LogOptions

    @Flag(help: "Write the advice into the file, and carry it out as decree apply does.")
    var apply: Bool = false

    @Option(
        help: ArgumentHelp("With --apply: keep running, and look again after this time, as in 10m.", valueName: "time"),
        transform: OptionValue.secondsRequiringUnit)
    var every: Int?

    @Option(
        help: ArgumentHelp("Give up if a move makes no progress for this long. By default 60.", valueName: "seconds"),
        transform: OptionValue.seconds)
    var wait: Int = 60

    func validate() throws {
        guard !apply || !plan else { throw ValidationError("--apply does not go with --plan") }
        guard split.isEmpty || drain.isEmpty else { throw ValidationError("--split does not go with --drain") }
        guard every == nil || apply && split.isEmpty && drain.isEmpty else {
            throw ValidationError("--every needs --apply, and does not go with --split or --drain")
        }
    }

    func run() throws {
        try log.use()
        let access = try login.access(endpoint: endpoint ?? Variable.endpoint.text ?? "")
        var balance = BalanceRun(path: config, shardsToSplit: split, nodesToDrain: drain, access: access)
        if let every { try balance.apply(everySeconds: every, waitSeconds: wait) }
        if apply { try balance.apply(waitSeconds: wait) } else { try balance.printAdvice() }
    }
}
