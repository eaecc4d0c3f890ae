import DecreeProcesses
import DecreeClusterFile
/// The systems, scenarios and trials that the options of the recovery benchmark ask for, as far as this machine can run them.
struct RecoveryPlan {
    /// One scenario on one new cluster.
    struct Trial {
        let round: Int
        let scenario: Recovery.Scenario
        let driver: any SystemDriver
        let keys: Int
        var damage: DamageRun.Plan?
    }

    private let options: Recovery
    let userServer: CommandDriver?
    private(set) var scenarios: [Recovery.Scenario] = []
    private(set) var drivers: [any SystemDriver] = []
    /// The lines that say what is left out, and why.
    private(set) var omissionNotes: [String] = []

    init(_ options: Recovery, on testbed: Testbed) throws {
        self.options = options
        userServer = try options.server.driver(defaultPort: options.systems.port + 6)
        let remote = try options.remote.driver(on: testbed)
        scenarios = options.scenarios.isEmpty ? defaultScenarios : options.scenarios.distinct
        if scenarios.contains(.power) { try checkPowerCut(on: testbed) }
        let single: [any SystemDriver] = [userServer, CommandDriver.control(port: options.systems.port + 5)].compactMap(\.self)
        let all = try remote.map { [$0] } ?? knownSystems(on: testbed) + single
        try require(all.count { $0.name == userServer?.name } <= 1, "server-name: another system has that name: choose a different one")
        drivers = all.filter { driver in scenarios.contains { $0.applies(to: driver) } }
        let unused = scenarios.filter { scenario in !drivers.contains { $0.isDurable && scenario.applies(to: $0) } }
        let reason =
            remote != nil
            ? "a running cluster has only all, leader, follower and kills, and follower needs replicas"
            : "frozen needs failover, follower and wiped need replicas, "
                + "etcd-tuned has no damage, and valkey-sentinel has only leader and frozen"
        try require(unused != scenarios, "none of the systems can run these scenarios: \(reason)")
        if !unused.isEmpty { omissionNotes.append("None of the systems can run \(Text.list(unused.map(\.rawValue))): \(reason).") }
        scenarios.removeAll(where: unused.contains)
        if scenarios.contains(.power), drivers.allSatisfy(\.isDurable) {
            omissionNotes.append("No control shows that the power cut works here: install Valkey or Redis for one.")
        }
    }

    var trials: [Trial] {
        (1...options.rounds).flatMap { round in
            scenarios.flatMap { scenario in
                drivers.filter(scenario.applies).flatMap { trials(of: scenario, for: $0, round: round) }
            }
        }
    }

    private var defaultScenarios: [Recovery.Scenario] {
        if !options.remote.endpoint.isEmpty { return [.leader, .follower] }
        if userServer != nil { return [.all, .power, .damage] }
        return options.quick ? [.power, .leader] : Recovery.Scenario.allCases
    }

    /// Leaves out the power cut if the kernel refuses the seccomp filter. Throws instead if the user asked for that scenario.
    private mutating func checkPowerCut(on testbed: Testbed) throws {
        do {
            _ = try DiskSupervisor(delay: nil, directories: [testbed.directory])
        } catch let failure as BenchFailure where options.scenarios.isEmpty {
            scenarios.removeAll { $0 == .power }
            omissionNotes.append("The scenario power is left out: \(failure).")
        }
    }

    private func knownSystems(on testbed: Testbed) throws -> [any SystemDriver] {
        var named = options.systems
        let isOnlyDecree = !options.distance.isEmpty || options.config != nil || !options.program.isEmpty
        if named.isDefaultSelection {
            guard userServer == nil || isOnlyDecree else { return [] }
            named.systems =
                isOnlyDecree ? ["decree"] : Systems.withFailoverVariants(options.quick ? ["decree", "etcd", "valkey"] : named.systems)
        }
        try require(!isOnlyDecree || named.systems.contains("decree"), "config and program: --systems lacks decree")
        return try named.drivers(on: testbed, allowsFailoverVariants: true).flatMap { driver -> [any SystemDriver] in
            try (driver as? DecreeDriver).map(variants) ?? [driver]
        }
    }

    /// A driver for each `--program`, with the layout of `--config` and the round trips of `--distance`.
    private func variants(of usual: DecreeDriver) throws -> [DecreeDriver] {
        var driver = try options.config.map { try ClusterLayout(file: ParsedFile(path: $0)).applied(to: usual) } ?? usual
        if !options.distance.isEmpty { driver.roundTrips = (0..<3).map { options.distance[$0 % options.distance.count] } }
        guard !options.program.isEmpty else { return [driver] }
        return try options.program.enumerated().map { index, program in
            try require(Program.path(of: program) != nil, "program: '\(program)' is not an executable")
            driver.program = program
            if options.program.count > 1 { driver.name = "Decree #\(index + 1)" }
            return driver
        }
    }

    private func trials(of scenario: Recovery.Scenario, for driver: any SystemDriver, round: Int) -> [Trial] {
        func trial(keys: Int, damage: DamageRun.Plan? = nil) -> Trial {
            Trial(
                round: round, scenario: scenario, driver: (driver as? DecreeDriver)?.withFreshKeys() ?? driver, keys: keys, damage: damage)
        }
        if scenario == .damage { return FileDamage.Kind.allCases.map { trial(keys: options.keys, damage: DamageRun.Plan(kind: $0)) } }
        guard scenario.restartsAll else { return [trial(keys: options.keys)] }
        let sizes = !options.sizes.isEmpty ? options.sizes : options.quick || driver.remoteNodes != nil ? [10_000] : [10_000, 100_000]
        // Run the control server at one size only. It exists to show that lost writes are detected, which does not depend on the size.
        return (driver.isDurable ? sizes : [sizes[0]]).map { trial(keys: $0) }
    }
}
