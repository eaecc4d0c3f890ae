import DecreeProcesses
import Foundation

/// Measures how much more load a cluster takes if it has more machines.
///
/// All nodes share this machine's cores, so each gets the same small CPU quota, which simulates a machine of its own. The gain is the
/// throughput with more nodes divided by that with three. Without a quota it is estimated from the CPU time of the busiest node, which
/// would be the bottleneck.
package struct MachinesScenario {
    let options: ClusterBenchmark
    let testbed: Testbed
    let driver: DecreeDriver
    let record: RecordRow

    package static let gain: String = "gain"
    package static let quota: String = "share of a core"
    /// The fraction of all cores that the nodes may use together. The load generators need the rest.
    private static let totalCPUShareMax: Double = 0.6

    private typealias Load = (name: String, mix: Mix, pipeline: Int)

    private static let loads: [Load] = [("set", .set, 1), ("set-pipelined", .set, 16), ("get", .get, 1), ("get-pipelined", .get, 16)]
    private static let clientsPerNode: Int = 32
    /// Each figure is the median of this many runs.
    private static let runCount: Int = 5
    private static let baselinePortCount: Int = 20

    package static func rowName(_ load: String, isBaseline: Bool) -> String { "\(load), \(isBaseline ? "three nodes" : "all nodes")" }

    func run(nodes count: Int) throws {
        let share = share(ofEach: count)
        let three = try preloadedCluster(nodes: 3, port: driver.port, share: share)
        let all = try preloadedCluster(nodes: count, port: driver.port + Self.baselinePortCount, share: share)
        for load in Self.loads {
            // The clusters take turns, so that a change in this machine's speed is not mistaken for a gain.
            let turns = try (0..<Self.runCount).map { (try measure(load, on: three, run: $0), try measure(load, on: all, run: $0)) }
            let (baseline, result) = (Run(medianOf: turns.map(\.0)), Run(medianOf: turns.map(\.1)))
            record(Self.rowName(load.name, isBaseline: true), Measurement(baseline.figures(share: share), errors: baseline.errors))
            let gain: Figure =
                share == nil
                ? Figure("estimated gain", baseline.microseconds / result.microseconds, .ratio)
                : Figure(Self.gain, result.rate / baseline.rate, .ratio)
            let figures = result.figures(share: share) + (gain.value.isFinite ? [gain] : [])
            record(Self.rowName(load.name, isBaseline: false), Measurement(figures, errors: result.errors))
        }
    }

    /// The fraction of a core that each node gets. Nil if there is no quota.
    private func share(ofEach count: Int) -> Double? {
        guard options.quota > 0 else { return nil }
        let share = min(options.quota / 100, Self.totalCPUShareMax * Double(ProcessInfo.processInfo.activeProcessorCount) / Double(count))
        do {
            _ = try ControlGroup(.cpu(share: share))
            return share
        } catch {
            testbed.say("The gain is only estimated, from CPU times: \(error)")
            return nil
        }
    }

    /// Starts a cluster, and preloads its keys. Each group of three nodes has two shards, which the group's first two nodes lead.
    private func preloadedCluster(nodes: Int, port: Int, share: Double?) throws -> Cluster {
        func leader(of shard: Int) -> Int { shard / 2 * 3 + shard % 2 }
        var driver: DecreeDriver = driver.withShards(count: nodes / 3 * 2) { shard in
            "leader: dc\(leader(of: shard) + 1), nodes: [\((1...3).map { "dc\(shard / 2 * 3 + $0)" }.joined(separator: ", "))]"
        }
        driver.nodeCount = nodes
        driver.port = port
        let cluster = try Cluster(driver, on: testbed.inSubfolder("\(nodes)-nodes"))
        try cluster.startAll()
        try cluster.wait("the preferred leaders") {
            Clock.sleep(0.1)
            return cluster.nodes.allSatisfy { driver.status($0) != nil }
                && driver.shards.indices.allSatisfy { driver.leader(of: "shard\($0 + 1)") == leader(of: $0) }
        }
        try driver.load(keySpace(of: cluster)).preloadSettings().runPreload(say: testbed.say)
        if let share {
            // Otherwise a node would spend its CPU quota on the deferred disk writes of preloading during the first measurements.
            cluster.waitForDeferredWrites()
            try cluster.limitCPU(toShare: share)
        }
        return cluster
    }

    private func keySpace(of cluster: Cluster) throws -> KeySpace {
        try KeySpace(count: options.keys, prefixes: DecreeDriver.prefixes(ofShards: cluster.nodes.count / 3 * 2))
    }

    /// Runs the load once. Each node has its own load generator, whose clients use the keys of all shards.
    private func measure(_ load: Load, on cluster: Cluster, run: Int) throws -> Run {
        let keys = try keySpace(of: cluster)
        let ids = cluster.processes.values.map(\.processID)
        let before = ids.map { Usage([$0]).cpu }
        let generators: [Background<LoadOutcome>] = cluster.nodes.map { node in
            var settings = cluster.driver.load(keys, at: node)
            settings.mix = load.mix
            settings.clients = Self.clientsPerNode
            settings.pipeline = load.pipeline
            settings.isBatched = load.pipeline > 1
            settings.checksReplies = true
            // A node with a small quota takes long to answer the first commands.
            settings.warmUp = options.seconds / 4
            settings.seconds = options.seconds
            settings.seed = UInt64(run * ids.count + node + 1)
            return settings.start()
        }
        let outcomes = try generators.map { try $0.result() }
        let busiest = zip(ids, before).map { Usage([$0]).cpu - $1 }.max() ?? 0
        let completed = outcomes.map(\.completed).reduce(0, +)
        let errors = outcomes.reduce([:]) { $0.merging($1.result.errors, uniquingKeysWith: +) }
        guard completed > 0, !cluster.hasEndedNode else {
            throw BenchFailure("\(load.name) on \(ids.count) nodes has no success, or a node has ended (\(Text.errors(errors)))")
        }
        return Run(rate: outcomes.map(\.result.perSecond).reduce(0, +), microseconds: busiest / Double(completed), errors: errors)
    }
}

private struct Run {
    let rate: Double
    /// The busiest node's CPU time for each operation.
    let microseconds: Double
    let errors: [String: Int]

    /// The figures to report. Without a CPU quota the throughput only reflects the shared cores, so it is left out.
    func figures(share: Double?) -> [Figure] {
        let time = Figure("CPU of the busiest node per operation", microseconds, .microseconds)
        guard let share else { return [time] }
        return [time, Figure(MachinesScenario.quota, share * 100, .percent), Figure("throughput", rate, .perSecond)]
    }
}

extension Run {
    init(medianOf runs: [Run]) {
        let errors = runs.reduce([:]) { $0.merging($1.errors, uniquingKeysWith: +) }
        self.init(rate: runs.map(\.rate).median, microseconds: runs.map(\.microseconds).median, errors: errors)
    }
}
