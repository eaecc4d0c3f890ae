import ArgumentParser

/// Kills servers under load, and measures what their clients see. Each round covers all systems.
package struct Recovery: ParsableArguments {
    enum Scenario: String, CaseIterable, ExpressibleByArgument {
        case all, power, leader, frozen, follower, wiped, damage, kills, rolling

        var restartsAll: Bool { self == .all || self == .power }

        func applies(to driver: any SystemDriver) -> Bool {
            guard driver.isDurable else { return self == .power }
            if driver.remoteNodes != nil, ![.all, .leader, .follower, .kills].contains(self) { return false }
            if driver is SentinelDriver { return self == .leader || self == .frozen }
            if self == .damage { return driver.name != EtcdDriver.Timers.decree.system }
            return self == .frozen ? driver.supportsFailover : driver.nodesWithKeys.count > 1 || (self != .follower && self != .wiped)
        }
    }

    @Flag(help: "Give a first result within three minutes: only power and leader, with 10000 keys, for Decree, etcd and Valkey.")
    var quick: Bool = false

    @OptionGroup var systems: Systems
    @OptionGroup var server: ServerOptions
    @OptionGroup var remote: RemoteOptions

    @Option(help: ArgumentHelp("Run the nodes, shards and settings of this cluster file, on this machine.", valueName: "file"))
    var config: String?

    @Option(help: ArgumentHelp("Run this decree program instead. Give several to compare them.", valueName: "path"))
    var program: [String] = []

    @Option(help: ArgumentHelp("Exit with 75 if recovery takes longer than in this report of --json.", valueName: "file"))
    var baseline: String?

    @Option(help: ArgumentHelp("Exit with 75 if a median time of recovery is longer.", valueName: "seconds"), transform: TimeOption.seconds)
    var limit: Double?

    @Option(parsing: .upToNextOption, help: "The scenarios to run; by default, each of them, or with --server: all, power and damage.")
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

    @Option(
        help: ArgumentHelp("How long a client waits for a write before it tries the next node.", valueName: "seconds"),
        transform: TimeOption.seconds)
    var timeout: Double = 10

    @Option(help: ArgumentHelp("How long the follower is away, at least.", valueName: "seconds"), transform: TimeOption.seconds)
    var away: Double = 5

    @Option(help: ArgumentHelp("How many writes the follower misses.", valueName: "writes"))
    var missed: Int = 20_000

    @Option(
        parsing: .upToNextOption,
        help: ArgumentHelp(
            "Measure only Decree, with this round trip between its nodes: 60ms, or one for each pair: 30ms 60ms 90ms.", valueName: "time"),
        transform: TimeOption.milliseconds)
    var distance: [Double] = []

    @Option(help: ArgumentHelp("How long random kills go on.", valueName: "seconds"), transform: TimeOption.seconds)
    var killSeconds: Double = 20

    @Option(
        help: ArgumentHelp("How long a damaged server gets to become intact by itself.", valueName: "seconds"),
        transform: TimeOption.seconds)
    var repairSeconds: Double = 10

    @Option(help: "The seed of the random kills and of the damage.")
    var seed: UInt64 = 1

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try checkOptions()
        let plan = try RecoveryPlan(self, on: testbed)
        let gate = try RecoveryGate(limit: limit, baselinePath: baseline)
        try gate.requireBaseline(of: plan.trials)
        try require(
            limit == nil && baseline == nil || plan.scenarios != [.damage], "scenarios: damage has no time for --limit or --baseline")
        for line in plan.omissionNotes { testbed.say(line) }
        if let nodes = plan.drivers.first?.remoteNodes { try remote.requireConsent(to: nodes, scenarios: plan.scenarios, say: testbed.say) }
        try plan.userServer?.requireDataInDirectory(on: testbed)
        let relay = try distance.isEmpty ? nil : Relay.start((plan.drivers.first as? DecreeDriver)?.relayLinks ?? [])
        defer { _ = try? relay?.stop() }
        var report = try measure(plan, on: testbed)
        report.regressions = gate.regressions(in: report.findings, of: plan.drivers.filter(\.isGated).map(\.name))
        return report
    }

    private func measure(_ plan: RecoveryPlan, on testbed: Testbed) throws -> FindingReport {
        var report = try RecoveryReport(options: self, plan: plan, testbed: testbed)
        let say = { (line: String) in testbed.say("    " + line) }
        let trials = plan.trials
        for (index, var trial) in trials.enumerated() {
            testbed.say("\(index + 1) of \(trials.count): \(trial.scenario), \(trial.driver.name), \(Text.number(trial.keys)) keys")
            repeat {
                let damage = trial.damage.take()
                let cluster = Result { try testbed.start(trial.driver, mayLosePower: trial.scenario == .power) }
                // Only a failure of the first start aborts the run. A later one must not discard the results so far.
                if report.isEmpty { _ = try cluster.get() }
                let result = Result {
                    let load = try VerifiablePreload.run(on: cluster.get(), keys: trial.keys, options: self, say: say)
                    guard let damage else {
                        let run = try RecoveryRun(options: self, cluster: cluster.get(), load: load, say: say)
                        return try run.measure(trial.scenario, round: trial.round)
                    }
                    let run = try DamageRun(options: self, cluster: cluster.get(), load: load)
                    defer { trial.damage = run.nextPlan }
                    return try run.measure(damage, round: trial.round)
                }
                let line = report.add(result, of: trial)
                testbed.save(report.current)
                say(line)
                guard trial.driver.remoteNodes != nil else { continue }
                try cluster.get().restoreRemoteNodes()
                try cluster.get().deleteKeysFromRemoteNodes()
                // Kill no more nodes of a user's cluster once something has gone wrong.
                if case .failure = result { return report.current }
            } while trial.damage != nil
        }
        return report.current
    }

    private func checkOptions() throws(BenchFailure) {
        try systems.checkPort()
        try require((sizes + [keys, missed]).allSatisfy((1...100_000_000).contains), "sizes, keys and missed: 1 to 100000000")
        try require([rounds, clients].allSatisfy((1...10_000).contains), "rounds and clients: 1 to 10000")
        try require((1...1e7).contains(rate), "rate: 1 to ten million a second")
        try require((20...512 << 20).contains(valueSize), "value-size: from 20 bytes to 512 MiB")
        try require(
            [away, repairSeconds, killSeconds].allSatisfy { $0 > 0 && $0 <= 80_000 },
            "away, repair-seconds and kill-seconds: above 0, up to 80000")
        try require(timeout > 0 && timeout <= 3600, "timeout: above 0, up to 3600")
        try require(
            [0, 1, 3].contains(distance.count) && distance.allSatisfy((0...2000).contains),
            "distance: one or three times, from 0ms to 2000ms")
        try require(distance.isEmpty || systems.isDefaultSelection || systems.systems == ["decree"], "distance: only with --systems decree")
        try require(distance.isEmpty || server.server == nil && config == nil, "distance: not with --server or --config")
        try require(limit.map { $0 > 0 } ?? true, "limit: above 0")
        try require(baseline == nil || rounds >= RecoveryGate.roundsMin, "baseline: needs --rounds \(RecoveryGate.roundsMin) or more")
        try require(
            remote.endpoint.isEmpty
                || systems.isDefaultSelection && server.server == nil && config == nil && program.isEmpty && distance.isEmpty,
            "endpoint: not with --systems, --server, --config, --program or --distance")
    }
}
