import ArgumentParser
import DecreeBench
import DecreeClusterFile
import DecreeLaunch

struct Demo: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a cluster of three nodes on this machine, until Ctrl-C.",
        discussion:
            "Each node is a process. Datacenter1 leads shard1, with the keys before b. Datacenter2 leads shard2, with the keys from b on.")

    @Option(help: "Where the cluster file, the nodes' directories and their logs go.", completion: .directory)
    var data = "decree-demo"

    @Option(help: "The first of three client ports. The peer ports are 100 higher, and the HTTP ports 200.")
    var port = 7001

    @Option(help: ArgumentHelp("The round trip between any two nodes, such as 30ms.", valueName: "time"), transform: Self.parseMilliseconds)
    var distance: Int = 0

    @OptionGroup var log: LogOptions

    private static func parseMilliseconds(_ text: String) throws -> Int {
        let number = try OptionValue.time(text, in: .milliseconds, defaultUnit: .milliseconds)
        guard DemoCluster.distanceRange.contains(number) else {
            throw ValidationError("write a round trip from 0ms to \(DemoCluster.distanceRange.upperBound)ms, such as 30ms")
        }
        return number
    }

    func validate() throws {
        guard DemoCluster.portRange.contains(port) else {
            throw ValidationError("--port goes from 1 to \(DemoCluster.portRange.upperBound), so that the ports above it exist")
        }
    }

    func run() async throws {
        try log.use()
        try await DemoCluster.run(directory: data, firstPort: port, distanceMilliseconds: distance) { host, ports in
            _ = try Relay.start(ports.map { Relay.Link(host: host, port: $0, target: $0, delay: UInt64(distance) * 1_000_000 / 2) })
        }
    }
}
