import ArgumentParser

/// Measures Decree with nodes and clients in three datacenters that are far apart.
package struct Wan: ParsableArguments {
    package enum Kind: CaseIterable {
        case write, read, local
    }

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp("Round trips between datacenters 1 and 2, 1 and 3, 2 and 3.", valueName: "milliseconds"))
    var rtt: [Double] = [30, 60, 90]

    @Option(help: ArgumentHelp("Up to so much more, each way.", valueName: "milliseconds"))
    var jitter: Double = 0

    @Option(help: ArgumentHelp("Of datagrams.", valueName: "percent"))
    var loss: Double = 0

    @Option(help: "How long is measured.")
    var seconds: Double = 20

    @Option(help: ArgumentHelp("Of each kind of operation, for each datacenter and shard.", valueName: "per-second"))
    var rate: Double = 20

    @Option(help: "The first of 40 ports on 127.0.0.1.")
    var port: Int = 17_500

    @Option(help: "Of jitter, loss and keys.")
    var seed: UInt64 = 1

    package init() {}

    /// In milliseconds.
    private func roundTrip(_ one: Int, _ other: Int) -> Double { one == other ? 0 : rtt[one + other - 1] }

    /// The lower bound that the distances set: a round trip to the leader and, for a write, another one from the leader to the nearest
    /// other node.
    package func bound(_ kind: Kind, client: Int, leader: Int) -> Double {
        let nearest = (0..<3).filter { $0 != leader }.map { roundTrip(leader, $0) }.min() ?? 0
        return kind == .local ? 0 : roundTrip(client, leader) + (kind == .write ? nearest : 0)
    }

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rtt.count == 3 && rtt.allSatisfy { (0...2000).contains($0) }, "rtt: three numbers of milliseconds, up to 2000")
        try require((0...1000).contains(jitter), "jitter: 0 to 1000 ms")
        try require((0...50).contains(loss), "loss: 0 to 50 %")
        try require(seconds > 0 && rate > 0 && rate <= 1000, "seconds: above 0; rate: above 0, up to 1000")
        var driver = DecreeDriver(program: testbed.program, port: port)
        driver.relayPort = { [port] from, to in from == to ? nil : port + 30 + 3 * from + to }
        let links = (0..<3).flatMap { from in
            (0..<3).compactMap { to in
                driver.relayPort(from, to).map {
                    Relay.Link(port: $0, target: driver.peerPort(to), delay: UInt64(roundTrip(from, to) / 2 * 1e6))
                }
            }
        }
        let relay = try Relay.start(links, jitter: UInt64(jitter * 1e6), loss: loss / 100, seed: seed)
        let cluster = try testbed.start(driver)
        try cluster.wait("the preferred leaders", seconds: 60) { driver.leader(of: "shard1") == 0 && driver.leader(of: "shard2") == 1 }
        testbed.say("three datacenters serve; shards are led by dc1 and dc2")
        var report = emptyReport(notes: testbed.notes)
        let rounds = driver.rounds()
        try measure(driver, into: &report)
        let elections = Figure("elections", max(0, Int(driver.rounds()) - Int(rounds)))
        cluster.kill(cluster.nodes)
        report.add(Measurement(try relay.stop().figures + [elections]), "relay", "relay")
        return report
    }

    /// Each shard's leader is the node with the same index.
    private func measure(_ driver: DecreeDriver, into report: inout FindingReport) throws {
        var loads: [(kind: Kind, client: Int, shard: Int, load: Background<LoadOutcome>)] = []
        for (shard, prefix) in ["a", "b"].enumerated() {
            let keys = try KeySpace(count: 1000, prefixes: [.init(prefix)])
            try driver.load(keys, at: shard).filling().run()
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
            let bound = 1000 * bound(kind, client: client, leader: shard)
            var figures = [
                Figure("bound", bound, .microseconds), Figure("p50", result.latency(\.p50), .microseconds),
                Figure("p99", result.latency(\.p99), .microseconds), Figure("operations", result.count),
            ]
            if bound > 0 { figures.append(Figure("p50 / bound", result.latency(\.p50) / bound, .ratio)) }
            report.add(Measurement(figures, errors: result.errors, variant: "shard\(shard + 1)"), "\(kind)", "Datacenter\(client + 1)")
        }
    }

    private func emptyReport(notes: [String]) -> FindingReport {
        FindingReport(
            title: "Three datacenters",
            subtitle: "Round trips of \(rtt.map { Text.number($0) }.joined(separator: "/")) ms, jitter of up to \(Text.number(jitter)) ms, "
                + "\(Text.number(loss)) % of datagrams lost; open loops of \(Text.number(rate)) operations a second each, for "
                + "\(Text.seconds(seconds)). shard1 is led by Datacenter1, shard2 by Datacenter2.",
            sections: [
                .init(
                    "write", "Writes", note: "The bound: a round trip to the leader, and one to its nearest peer.", variantTitle: "shard"),
                .init(
                    "read", "Linearizable reads", note: "The bound: a round trip to the leader, which has a lease.", variantTitle: "shard"),
                .init("local", "READONLY reads", note: "Answered by the client's own datacenter.", variantTitle: "shard"),
                .init("relay", "The relay", note: "How late it delivers, and its CPU use. Elections count from when all nodes served."),
            ], notes: notes)
    }
}
