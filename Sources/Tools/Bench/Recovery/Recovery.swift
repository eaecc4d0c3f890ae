import ArgumentParser
import DecreeProcesses

/// Kills servers under load, and measures what their clients see. Each round covers all systems.
package struct Recovery: ParsableArguments {
    enum Scenario: String, CaseIterable, ExpressibleByArgument {
        case all, power, leader, frozen, follower, wiped, kills, rolling

        var restartsAll: Bool { self == .all || self == .power }

        fileprivate func applies(to driver: any SystemDriver) -> Bool {
            guard driver.isDurable else { return self == .power }
            return self == .frozen ? driver.failsOver : driver.endpoints.count > 1 || (self != .follower && self != .wiped)
        }
    }

    private struct Trial {
        let round: Int
        let scenario: Scenario
        let driver: any SystemDriver
        let size: Int?
    }

    @Flag(help: "Give a first result within two minutes: only power and leader, with 10000 keys, for Decree, etcd and Valkey.")
    var quick: Bool = false

    @OptionGroup var systems: Systems

    @Option(parsing: .upToNextOption, help: "The scenarios to run; by default, each of them.")
    var scenarios: [Scenario] = []

    @Option(help: "How often each measurement is repeated; tables show medians and the worst.")
    var rounds: Int = 1

    @Option(parsing: .upToNextOption, help: "Numbers of keys in the scenarios all and power. (default: 10000, 100000)")
    var sizes: [Int] = []

    @Option(help: "How many keys there are in the other scenarios.")
    var keys: Int = 10_000

    @Option(help: "Bytes of a value, at least 20.")
    var valueSize: Int = 256

    @Option(help: ArgumentHelp("The rate of writes in the scenarios leader, frozen and rolling.", valueName: "per-second"))
    var rate: Double = 500

    @Option(help: "The number of connections.")
    var clients: Int = 32

    @Option(help: ArgumentHelp("How long a client waits for a write before it tries the next node.", valueName: "seconds"))
    var timeout: Double = 10

    @Option(help: ArgumentHelp("How long the follower is away, at least.", valueName: "seconds"))
    var away: Double = 5

    @Option(help: ArgumentHelp("How many writes the follower misses.", valueName: "writes"))
    var missed: Int = 20_000

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Measure only Decree, with this round trip between its nodes: 60ms, or one for each pair: 30ms 60ms 90ms.", valueName: "time"),
        transform: { Double($0.hasSuffix("ms") ? String($0.dropLast(2)) : $0) ?? -1 })
    var distance: [Double] = []

    @Option(help: ArgumentHelp("How long random kills go on.", valueName: "seconds"))
    var killSeconds: Double = 20

    @Option(help: "The seed of the random kills.")
    var seed: UInt64 = 1

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try checkOptions()
        let scenarios: [Scenario] = !scenarios.isEmpty ? scenarios.distinct : quick ? [.power, .leader] : Scenario.allCases
        let drivers = try drivers(on: testbed, withControl: scenarios.contains(.power))
        let trials: [Trial] = trials(scenarios, drivers)
        try require(!trials.isEmpty, "none of the systems can run these scenarios: frozen needs failover, follower and wiped need replicas")
        let relay = try distance.isEmpty ? nil : Relay.start(drivers.flatMap { ($0 as? DecreeDriver)?.relayLinks ?? [] })
        defer { _ = try? relay?.stop() }
        var report = RecoveryReport(options: self, scenarios: scenarios, drivers: drivers, testbed: testbed)
        for (index, trial) in trials.enumerated() {
            testbed.say("\(index + 1) of \(trials.count): \(trial.scenario), \(trial.driver.name), \(Text.number(trial.size ?? keys)) keys")
            let cluster = Result { try testbed.start(trial.driver, mayLosePower: trial.scenario == .power) }
            // A later start that fails must not cost the results so far.
            if index == 0 { _ = try cluster.get() }
            let result = Result {
                try RecoveryRun(options: self, cluster: cluster.get(), keys: trial.size ?? keys) { testbed.say("    " + $0) }
                    .measure(trial.scenario, round: trial.round)
            }
            testbed.say("    " + report.add(result, trial.scenario, trial.driver.name, size: trial.size, round: trial.round))
        }
        return report.finished(machine: try Machine(testbed: testbed).description(drivers.filter(\.isDurable)))
    }

    private func checkOptions() throws(BenchFailure) {
        try systems.checkPort()
        try require((sizes + [keys, missed]).allSatisfy((1...100_000_000).contains), "sizes, keys and missed: 1 to 100000000")
        try require([rounds, clients].allSatisfy((1...10_000).contains), "rounds and clients: 1 to 10000")
        try require((1...1e7).contains(rate), "rate: 1 to ten million a second")
        try require((20...512 << 20).contains(valueSize), "value-size: from 20 bytes to 512 MiB")
        try require([away, killSeconds].allSatisfy { $0 > 0 && $0 <= 80_000 }, "away and kill-seconds: above 0, up to 80000")
        try require(timeout > 0 && timeout <= 3600, "timeout: above 0, up to 3600")
        try require(
            [0, 1, 3].contains(distance.count) && distance.allSatisfy((0...2000).contains),
            "distance: one or three times, from 0ms to 2000ms")
        try require(distance.isEmpty || systems.areDefault || systems.systems == ["decree"], "distance: only with --systems decree")
    }

    private func drivers(on testbed: Testbed, withControl: Bool) throws -> [any SystemDriver] {
        guard distance.isEmpty else {
            return [DecreeDriver(program: testbed.program, port: systems.port, roundTrips: (0..<3).map { distance[$0 % distance.count] })]
        }
        var named: Systems = systems
        if quick, systems.areDefault { named.systems = ["decree", "etcd", "valkey"] }
        let control = RedisDriver(kind: .everysec, port: systems.port + 5)
        return try named.drivers(on: testbed) + (withControl && Program.path(of: control.program) != nil ? [control] : [])
    }

    private func trials(_ scenarios: [Scenario], _ drivers: [any SystemDriver]) -> [Trial] {
        let sizes: [Int?] = !sizes.isEmpty ? sizes : quick ? [10_000] : [10_000, 100_000]
        var trials: [Trial] = []
        for round in 1...rounds {
            for scenario in scenarios {
                for driver in drivers where scenario.applies(to: driver) {
                    // The row that has to lose proves the same at any size.
                    let own: [Int?] = !scenario.restartsAll ? [nil] : driver.isDurable ? sizes : [sizes[0]]
                    trials += own.map { Trial(round: round, scenario: scenario, driver: driver, size: $0) }
                }
            }
        }
        return trials
    }
}
