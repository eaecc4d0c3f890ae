import ArgumentParser
import DecreeBench
import DecreeClient
import DecreeClusterFile
import Foundation

struct BenchCompare: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Compare the throughput, latency and resource use of Decree and other stores.",
        discussion: "Starts each system's servers on this machine (etcd, Redis, Valkey and Kvrocks if installed), with full durability.")

    @OptionGroup var benchmark: Comparison
    @OptionGroup var testbed: TestbedOptions

    func run() throws { try testbed.run(benchmark.run) }
}

struct BenchRecovery: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "recovery",
        abstract: "Kill servers under load, and measure what clients see: Decree and other stores side by side.",
        discussion: """
            Starts each system's servers on this machine (etcd, Redis, Valkey and Kvrocks if installed), with full durability. Scenarios: \
            all (everything killed), power (cut), leader (killed), frozen (leader), follower (away for a while), wiped (has lost its \
            disk), damage (a changed bit or a lost write in a file), kills (random ones), rolling (restart of one node after the \
            other). Each checks every acknowledged write, and the command fails if one is lost. Two more systems run by default: \
            etcd-tuned has Decree's timers, and valkey-sentinel fails over. Begin with --quick.
            """)

    @OptionGroup var benchmark: Recovery
    @OptionGroup var testbed: TestbedOptions
    @OptionGroup var login: Login

    func run() throws {
        var relays: [TLSRelay] = []
        defer { withExtendedLifetime(relays) {} }
        try testbed.run { testbed in
            var testbed = testbed
            testbed.reach = { address in
                let access = try login.access(endpoint: address)
                var endpoint = try Endpoint(address)
                endpoint.login = access.password.map { [access.user ?? "default", $0] }
                guard access.authorityPath != nil else { return endpoint }
                relays.append(try TLSRelay(access))
                endpoint.relayPath = relays.last?.path
                return endpoint
            }
            return try benchmark.run(on: testbed)
        }
    }
}

struct BenchWan: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wan",
        abstract: "Emulate three distant datacenters, and compare the latency in each with its lower bound.",
        discussion: """
            A relay between the nodes delays datagrams and connections. It reports its own lateness. Measures each kind of operation, and \
            then a mixed load without and with reads: everywhere. --html has a plot.
            """)

    @OptionGroup var benchmark: Wan
    @OptionGroup var testbed: TestbedOptions

    func run() throws { try testbed.run(benchmark.run) }
}

struct BenchCluster: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Measure how Decree scales, what it stores, and what backups, splits and new nodes cost.",
        discussion:
            "Starts a new cluster on this machine for each size of each scenario. Fails if a key is lost or a figure is out of bounds.")

    @OptionGroup var benchmark: ClusterBenchmark
    @OptionGroup var testbed: TestbedOptions

    func run() throws { try testbed.run(benchmark.run) }
}

/// The options of all benchmarks that start their own servers.
struct TestbedOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Where the servers' temporary data goes. Choose the disk that you want to measure.", valueName: "dir"))
    var directory: String = "."

    @Option(
        help: ArgumentHelp("Delay each sync of each server by this time, as on a slower disk: 2ms, 500us.", valueName: "time"),
        transform: { $0 == "0" ? 0 : try OptionValue.time($0, in: .microseconds, defaultUnit: nil) })
    var syncDelay: Int = 0

    @OptionGroup var output: ReportOptions

    /// Runs the benchmark and prints its report. Then throws an error if a figure is out of bounds.
    func run(_ benchmark: (Testbed) throws -> FindingReport) throws {
        let report: FindingReport = try mappingToExitFailure {
            try output.check()
            // Decree's servers run as processes of this same program.
            let program = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().path
            let delay = try SyncDelay(microseconds: syncDelay)
            let folder = URL(fileURLWithPath: directory).path
            let report: FindingReport = try output.savingProgress { save in
                try Testbed(program: program, directory: folder, syncDelay: delay, say: printProgress, save: save).run(benchmark)
            }
            StandardOutput.write(lines: report.text)
            try output.write(json: report.json, html: report.html)
            return report
        }
        guard report.failures.isEmpty else { throw ExitFailure.unavailable("out of bounds: " + report.failures.joined(separator: "; ")) }
        guard report.regressions.isEmpty else { throw ExitFailure.tooSlow("too slow: " + report.regressions.joined(separator: "; ")) }
    }
}
