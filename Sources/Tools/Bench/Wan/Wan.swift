import ArgumentParser
import DecreeProcesses

/// Measures Decree with nodes and clients in three datacenters that are far apart.
package struct Wan: ParsableArguments {
    package enum Kind: CaseIterable {
        case write, read, local
    }

    /// The values of the cluster file's `reads` that are compared.
    package enum Reads: CaseIterable {
        case quorum, lease, everywhere
    }

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Round trips between datacenters 1 and 2, 1 and 3, 2 and 3.", valueName: "milliseconds"),
        transform: TimeOption.milliseconds)
    var rtt: [Double] = [30, 60, 90]

    @Option(
        help: ArgumentHelp("The largest random extra delay, in each direction.", valueName: "milliseconds"),
        transform: TimeOption.milliseconds)
    var jitter: Double = 0

    @Option(help: ArgumentHelp("The share of datagrams that are dropped.", valueName: "percent"))
    var loss: Double = 0

    @Option(help: "How long each of the four loads is measured.", transform: TimeOption.seconds)
    var seconds: Double = 20

    @Option(help: ArgumentHelp("The rate of each kind of operation, for each datacenter and shard.", valueName: "per-second"))
    var rate: Double = 20

    @Option(help: "The percentage of reads in the mixed load.")
    var mix: Double = 95

    @Option(help: ArgumentHelp("The rate of the mixed load, for each datacenter.", valueName: "per-second"))
    var mixRate: Double = 500

    @Option(help: "How many keys each shard has.")
    var keys: Int = 1000

    @Option(help: "The first of 40 ports on 127.0.0.1.")
    var port: Int = 17_500

    @Option(help: "The seed for jitter, loss and keys.")
    var seed: UInt64 = 1

    package init() {}

    /// The round-trip time between two datacenters, in milliseconds.
    private func roundTrip(_ one: Int, _ other: Int) -> Double { one == other ? 0 : rtt[one + other - 1] }

    /// The lower bound on latency that the distances impose, in milliseconds. A write travels to the leader, from there to a majority (or
    /// to all replicas that answer reads), and from those to the client's node.
    package func bound(_ kind: Kind, client: Int, leader: Int, reads: Reads = .quorum) -> Double {
        let toLeader = roundTrip(client, leader)
        if kind == .local || kind == .read && reads == .everywhere { return 0 }
        // A read from elsewhere brings the second vote with it. At the leader, a round takes as long as a write.
        if kind == .read, reads == .lease || client != leader { return toLeader }
        let byFollower: [Double] = (0..<3).filter { $0 != leader }.map { follower in
            let onward = roundTrip(leader, follower)
            return (toLeader + onward + min(roundTrip(follower, client), onward + toLeader)) / 2
        }
        return (reads == .everywhere ? byFollower.max() : byFollower.min()) ?? 0
    }

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rtt.count == 3 && rtt.allSatisfy { (0...2000).contains($0) }, "rtt: three numbers of milliseconds, up to 2000")
        try require((0...1000).contains(jitter), "jitter: 0 to 1000 ms")
        try require((0...50).contains(loss), "loss: 0 to 50 %")
        try require(seconds > 0 && rate > 0 && rate <= 1000, "seconds: above 0; rate: above 0, up to 1000")
        try require((0...100).contains(mix), "mix: 0 to 100 % of reads")
        try require(mixRate > 0 && mixRate <= 10_000, "mix-rate: above 0, up to 10000")
        try require((1...1_000_000).contains(keys), "keys: 1 to 1000000")
        var driver = DecreeDriver(program: testbed.program, port: port, roundTrips: rtt)
        let relay = try Relay.start(driver.relayLinks, jitter: UInt64(jitter * 1e6), loss: loss / 100, seed: seed)
        var report = emptyReport(notes: testbed.notes)
        var elections = 0
        for reads in Reads.allCases {
            driver.settings = "reads: \(reads)\n"
            elections += try measure(reads, driver, on: testbed, into: &report)
        }
        testbed.record(Measurement(try relay.stop().figures + [Figure("elections", elections)]), "relay", "relay", in: &report)
        report.charts = [WanFigures(report).chart]
        return report
    }

    /// Runs the loads on a new cluster. Returns the number of elections during them.
    private func measure(_ reads: Reads, _ driver: DecreeDriver, on testbed: Testbed, into report: inout FindingReport) throws -> Int {
        let cluster = try testbed.start(driver)
        defer { try? cluster.kill(cluster.nodes) }
        try cluster.wait("the preferred leaders", seconds: 60) { driver.leader(of: "shard1") == 0 && driver.leader(of: "shard2") == 1 }
        testbed.say("three datacenters serve with reads: \(reads); shards are led by dc1 and dc2")
        let rounds = driver.promisedRounds()
        let spaces = try ["a", "b"].map { try KeySpace(count: keys, prefixes: [.init($0)]) }
        for (shard, space) in spaces.enumerated() { try driver.load(space, at: shard).preloadSettings().runPreload(say: testbed.say) }
        switch reads {
        case .quorum: try measureEachKind(spaces, driver, on: testbed, into: &report)
        case .lease: break
        case .everywhere:
            // A follower that is too far away gets no lease. That is a valid result, so a timeout is ignored.
            _ = Deadline(20).wait { [1, 2].allSatisfy { driver.status($0)?.shards.first?.holdsReadLease == true } }
        }
        try measureMix(spaces[0], reads, driver, on: testbed, into: &report)
        return max(0, Int(driver.promisedRounds()) - Int(rounds))
    }

    /// Measures the mixed load, in which all datacenters read and write the same keys of the first shard concurrently.
    private func measureMix(_ keys: KeySpace, _ reads: Reads, _ driver: DecreeDriver, on testbed: Testbed, into report: inout FindingReport)
        throws
    {
        func forwardedCount(_ node: Int) -> Int? { driver.status(node)?.shards.first?.forwardedReadCount }
        let before = (0..<3).map(forwardedCount)
        // Skip the warm-up, since the nodes' counters of forwarded reads would include it.
        let loads: [Background<LoadOutcome>] = try (0..<3).map { client in
            var load = driver.load(keys, at: client)
            load.mix = try Mix(Text.compactNumber(mix))
            load.rate = mixRate
            // An operation must not have to wait for a free connection.
            load.clients = min(1000, 16 + Int(mixRate * 2 * (rtt.max() ?? 0) / 1000))
            load.seconds = seconds
            load.seed = seed &+ UInt64(client)
            return load.start()
        }
        for (client, outcome) in try loads.map({ try $0.result() }).enumerated() {
            let result = outcome.result
            // Include the reads that were answered after the measurement ended, since the node's counter includes them too.
            let readCount = outcome.completed - (result.operations.first { $0.name == OperationKind.write.name }?.count ?? 0)
            for kind in [Kind.read, .write] {
                let operation = result.operations.first { $0.name == "\(kind)" }
                let bound = bound(kind, client: client, leader: 0, reads: reads)
                var figures = operation.map { Self.figures($0.latency, count: $0.count, bound: bound) } ?? []
                if kind == .read, operation != nil, readCount > 0, let first = before[client], let last = forwardedCount(client) {
                    figures.append(
                        Figure(WanFigures.forwardedFigureName, min(100, 100 * Double(last - first) / Double(readCount)), .percent))
                }
                // Report all errors in the row for writes, since a load does not distinguish read errors from write errors.
                let measured = Measurement(figures, errors: kind == .write ? result.errors : [:], variant: "\(reads)")
                testbed.record(measured, WanFigures.scenario(kind), "Datacenter\(client + 1)", in: &report)
            }
        }
    }

    /// Measures each kind of operation from each datacenter on each shard. A shard's leader is the node with the same index.
    private func measureEachKind(_ spaces: [KeySpace], _ driver: DecreeDriver, on testbed: Testbed, into report: inout FindingReport) throws
    {
        var loads: [(kind: Kind, client: Int, shard: Int, load: Background<LoadOutcome>)] = []
        for (shard, keys) in spaces.enumerated() {
            for client in 0..<3 {
                for kind in Kind.allCases {
                    var load = driver.load(keys, at: client)
                    load.mix = kind == .write ? .set : .get
                    load.isReadOnly = kind == .local
                    load.rate = rate
                    load.warmUp = 1
                    load.seconds = seconds
                    load.seed = seed &+ UInt64(loads.count)
                    loads.append((kind, client, shard, load.start()))
                }
            }
        }
        for (kind, client, shard, load) in loads {
            let result = try load.result().result
            let figures: [Figure] = Self.figures(
                result.operations.first?.latency ?? LoadResult.Latency(), count: result.count,
                bound: bound(kind, client: client, leader: shard))
            let measured = Measurement(figures, errors: result.errors, variant: "shard\(shard + 1)")
            testbed.record(measured, "\(kind)", "Datacenter\(client + 1)", in: &report)
        }
    }

    private static func figures(_ latency: LoadResult.Latency, count: Int, bound milliseconds: Double) -> [Figure] {
        let bound = 1000 * milliseconds
        let figures: [Figure] = [
            Figure("bound", bound, .microseconds), Figure("p50", latency.p50, .microseconds), Figure("p99", latency.p99, .microseconds),
            Figure("operations", count),
        ]
        return bound > 0 ? figures + [Figure("p50 / bound", latency.p50 / bound, .ratio)] : figures
    }

    private func emptyReport(notes: [String]) -> FindingReport {
        let mixed = "\(Text.compactNumber(mix)) % reads over \(Text.number(keys)) keys of shard1, from all datacenters at once"
        return FindingReport(
            title: "Three datacenters",
            subtitle: "Round trips of \(rtt.map { Text.number($0) }.joined(separator: "/")) ms, jitter of up to \(Text.number(jitter)) ms, "
                + "\(Text.number(loss)) % of datagrams lost; open loops of \(Text.number(rate)) operations a second each, for "
                + "\(Text.seconds(seconds)). shard1 is led by Datacenter1, shard2 by Datacenter2.",
            sections: [
                .init(
                    "write", "Writes", note: "The bound: a round trip to the leader, or from the leader to its nearest peer.",
                    variantTitle: "shard"),
                .init("read", "Linearizable reads", note: "The bound is that of a write.", variantTitle: "shard"),
                .init("local", "READONLY reads", note: "Answered by the client's own datacenter.", variantTitle: "shard"),
                .init(
                    WanFigures.scenario(.read), "\(mixed): reads",
                    note: "\(Text.compactNumber(mixRate)) operations a second in each datacenter.",
                    variantTitle: "reads"),
                .init(
                    WanFigures.scenario(.write), "\(mixed): writes",
                    note: "With reads: everywhere, a write goes by the leader to all replicas. Errors include those of reads.",
                    variantTitle: "reads"),
                .init("relay", "The relay", note: "How late it delivers, and its CPU use. Elections count from when all nodes served."),
            ], notes: notes)
    }
}
