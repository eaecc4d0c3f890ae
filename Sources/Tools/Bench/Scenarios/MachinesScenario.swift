import DecreeProcesses

/// Estimates how much more load a cluster takes if it has more machines.
///
/// All nodes share this machine's cores, so their rates say nothing about that. On machines of their own, the node with the most CPU time
/// for an operation of the cluster would set the rate. The gain is the ratio of those times, with three nodes and with more.
struct MachinesScenario {
    let options: ClusterBenchmark
    let testbed: Testbed
    let driver: DecreeDriver
    let record: RecordRow

    static let busiest: String = "CPU of the busiest node per operation"
    static let gain: String = "gain"

    private typealias Load = (name: String, mix: Mix, pipeline: Int)

    private static let loads: [Load] = [("set", .set, 1), ("set-pipelined", .set, 16), ("get", .get, 1), ("get-pipelined", .get, 16)]
    private static let clientsPerNode: Int = 32
    /// A figure is the median of so many runs.
    private static let runCount: Int = 3

    static func rowName(_ load: String, isBaseline: Bool) -> String { "\(load), \(isBaseline ? "three nodes" : "all nodes")" }

    func run(nodes count: Int) throws {
        var baselines: [String: Double] = [:]
        for nodes in [3, count] {
            let keys = try KeySpace(count: options.keys, prefixes: DecreeDriver.prefixes(ofShards: nodes / 3 * 2))
            let cluster: Cluster = try filledCluster(nodes: nodes, keys)
            defer { cluster.kill(cluster.nodes) }
            for load in Self.loads {
                let runs = try (0..<Self.runCount).map { try measure(load, keys, on: cluster, run: $0) }
                let time: Double = runs.map(\.microseconds).median
                var figures: [Figure] = [Figure(Self.busiest, time, .microseconds)]
                if let baseline = baselines[load.name], time > 0 { figures.append(Figure(Self.gain, baseline / time, .ratio)) }
                baselines[load.name] = time
                let errors: [String: Int] = runs.reduce([:]) { $0.merging($1.errors, uniquingKeysWith: +) }
                record(Self.rowName(load.name, isBaseline: nodes == 3), Measurement(figures, errors: errors))
            }
        }
    }

    /// Each three nodes, one in each datacenter, hold two shards. The first two of them lead one each.
    private func filledCluster(nodes: Int, _ keys: KeySpace) throws -> Cluster {
        func leader(of shard: Int) -> Int { shard / 2 * 3 + shard % 2 }
        var driver: DecreeDriver = driver.sharded(count: nodes / 3 * 2) { shard in
            "leader: dc\(leader(of: shard) + 1), nodes: [\((1...3).map { "dc\(shard / 2 * 3 + $0)" }.joined(separator: ", "))]"
        }
        driver.nodeCount = nodes
        let cluster = try Cluster(driver, on: testbed)
        try cluster.startAll()
        try cluster.wait("the preferred leaders") {
            Clock.sleep(0.1)
            return cluster.nodes.allSatisfy { driver.status($0) != nil }
                && driver.shards.indices.allSatisfy { driver.leader(of: "shard\($0 + 1)") == leader(of: $0) }
        }
        try driver.load(keys).filling().runFill(say: testbed.say)
        return cluster
    }

    /// Each node has its own load generator, whose clients use the keys of all shards.
    private func measure(_ load: Load, _ keys: KeySpace, on cluster: Cluster, run: Int) throws -> (
        microseconds: Double, errors: [String: Int]
    ) {
        let ids: [Int32] = cluster.processes.values.map(\.identifier)
        let before: [Double] = ids.map { Usage([$0]).cpu }
        let generators: [Background<LoadOutcome>] = cluster.nodes.map { node in
            var settings: LoadSettings = cluster.driver.load(keys, at: node)
            settings.mix = load.mix
            settings.clients = Self.clientsPerNode
            settings.pipeline = load.pipeline
            settings.isBatched = load.pipeline > 1
            settings.checksReplies = true
            settings.seconds = options.seconds
            settings.seed = UInt64(run * ids.count + node + 1)
            return settings.start()
        }
        let outcomes: [LoadOutcome] = try generators.map { try $0.result() }
        let busiest: Double = zip(ids, before).map { Usage([$0]).cpu - $1 }.max() ?? 0
        let completed: Int = outcomes.map(\.completed).reduce(0, +)
        let errors: [String: Int] = outcomes.reduce([:]) { $0.merging($1.result.errors, uniquingKeysWith: +) }
        guard completed > 0, !cluster.hasEndedNode else {
            throw BenchFailure("\(load.name) on \(ids.count) nodes has no success, or a node has ended (\(Text.errors(errors)))")
        }
        return (busiest / Double(completed), errors)
    }
}
