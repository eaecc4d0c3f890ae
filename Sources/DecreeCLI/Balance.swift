import ArgumentParser
import Operator

struct Balance: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Say how the cluster file could spread replicas and leaders more evenly, and which shards to split.",
        discussion: "It only prints what to change in the file. Nothing happens before decree apply.")

    @Option(help: "The cluster file.", completion: .file())
    var config: String

    @Flag(help: "Only print what to change. The command never does more.")
    var plan = false

    @Option(help: ArgumentHelp("Print the lines that split this shard in the middle, whatever its size.", valueName: "shard"))
    var split: [String] = []

    @OptionGroup var login: Login

    func run() throws {
        for line in try ClusterBalance.report(path: config, splitting: split, login.access(endpoint: "")) { printNow(line) }
    }
}
