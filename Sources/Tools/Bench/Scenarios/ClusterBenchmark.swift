import ArgumentParser

/// Measures how Decree scales, what it stores, and what changes of the cluster cost. Each size of a scenario gets a new cluster.
package struct ClusterBenchmark: ParsableArguments {
    enum Scenario: String, CaseIterable, ExpressibleByArgument {
        case clients, values, shards, keys, loops, machines, idle, overwrites, reader, backup, split, grow, datacenter, large

        /// The title of the scenario's table, the unit of its size, its default sizes, and the allowed sizes.
        var plan: (title: String, unit: String, sizes: [Int], allowed: ClosedRange<Int>) {
            switch self {
            case .clients: ("Writes by clients", "clients", [1, 4, 16, 64, 256, 1024], 1...10_000)
            case .values: ("Writes by value size", "bytes", [16, 64, 256, 1024, 4096, 16_384, 65_536, 262_144], 1...1 << 20)
            case .shards: ("Writes by shards", "shards", [1, 2, 4, 8], 1...255)
            case .keys: ("Writes by keys", "keys", [10_000, 100_000, 1_000_000], 1...1_000_000_000)
            case .loops: ("Event loops of one node", "loops", [2], 2...64)
            case .machines: ("Three nodes, and more of them", "nodes", [12], 6...99)
            case .idle: ("Many shards, mostly idle", "shards", [10, 1000], 10...1024)
            case .overwrites: ("Files under overwrites", "writes", [5_000_000], 1...1_000_000_000)
            case .reader: ("A sqlite3 shell that keeps a transaction open", "seconds", [30], 1...10_000)
            case .backup: ("Backup under load, and restore", "MB", [100], 1...1_000_000)
            case .split: ("A shard is split in two", "MB", [200], 1...1_000_000)
            case .grow: ("Three nodes join, a shard is split in four, and a node leaves", "MB", [200], 1...1_000_000)
            case .datacenter: ("A datacenter is lost", "nodes", [20], 3...100)
            case .large: ("Commands on large keys", "elements", [100_000, 1_000_000], 8...10_000_000)
            }
        }
    }

    @Option(parsing: .upToNextOption, help: "What is measured.")
    var scenarios: [Scenario] = [.clients, .values, .shards, .keys]

    @Option(parsing: .upToNextOption, help: "Replaces each scenario's own numbers of clients, bytes, shards, megabytes and so on.")
    var sizes: [Int] = []

    @Option(help: "How often each measurement is repeated; tables show medians.")
    var rounds: Int = 1

    @Option(help: "How long each load is measured, also before and after a change.", transform: TimeOption.seconds)
    var seconds: Double = 3

    @Option(help: ArgumentHelp("How long a cluster without load is watched.", valueName: "seconds"), transform: TimeOption.seconds)
    var rest: Double = 30

    @Option(help: "How many keys there are.")
    var keys: Int = 100_000

    @Option(help: ArgumentHelp("The rate of writes during a backup or a change.", valueName: "per-second"))
    var rate: Double = 750

    @Option(help: "How often a node and decree apply are killed while the cluster grows.")
    var kills: Int = 4

    @Option(
        help: ArgumentHelp(
            "The most of a core that each node gets in the scenario machines. With 0, or without root, the gain is only estimated.",
            valueName: "percent"))
    var quota: Double = 10

    @Option(parsing: .upToNextOption, help: "The types of the large keys.")
    var types: [LargeKey.Kind] = LargeKey.Kind.allCases

    @Option(help: "The first of 220 ports on 127.0.0.1.")
    var port: Int = 17_600

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rounds >= 1 && keys >= 1 && rate >= 1 && kills >= 0, "rounds, keys and rate: at least 1; kills: at least 0")
        try require([seconds, rest].allSatisfy { $0 > 0 && $0 <= 10_000 }, "seconds and rest: above 0, up to 10000")
        try require(quota == 0 || (1...100).contains(quota), "quota: 0, or 1 to 100 % of a core")
        for (_, unit, _, allowed) in scenarios.map(\.plan) {
            try require(sizes.allSatisfy(allowed.contains), "sizes: \(allowed.lowerBound) to \(allowed.upperBound) \(unit)")
        }
        try require(!scenarios.contains(.machines) || sizes.allSatisfy { $0.isMultiple(of: 3) }, "sizes: a multiple of 3 nodes")
        let sections = scenarios.map { FindingReport.Section("\($0)", $0.plan.title, note: "", variantTitle: $0.plan.unit) }
        let notes = testbed.notes + [BlockDevice.note(for: testbed.directory)]
        var report = FindingReport(title: "A cluster", subtitle: Testbed.subtitle(rounds: rounds), sections: sections, notes: notes)
        for round in 1...rounds {
            for scenario in scenarios {
                for size in sizes.isEmpty ? scenario.plan.sizes : sizes {
                    testbed.say("round \(round), \(scenario): \(Text.number(size)) \(scenario.plan.unit)")
                    try measure(scenario, size, testbed) { name, row in
                        testbed.record(row, "\(scenario)", name, size: size, round: round, in: &report)
                    }
                }
            }
        }
        return report
    }

    private func measure(_ scenario: Scenario, _ size: Int, _ testbed: Testbed, record: @escaping RecordRow) throws {
        let driver = DecreeDriver(program: testbed.program, port: port, shards: [#"keys: "*", leader: dc1"#])
        let scaling = ScalingScenarios(options: self, testbed: testbed, driver: driver, record: record)
        let storage = StorageScenarios(options: self, testbed: testbed, driver: driver, record: record)
        switch scenario {
        case .clients: try scaling.measureWrites(keys: keys, clients: size)
        case .values: try scaling.measureWrites(keys: min(keys, 64_000_000 / size), valueSize: size)
        case .shards: try scaling.measureWrites(keys: keys, shards: size)
        case .keys: try scaling.measureWrites(keys: size)
        case .loops: try scaling.measureEventLoops(size)
        case .machines: try MachinesScenario(options: self, testbed: testbed, driver: driver, record: record).run(nodes: size)
        case .idle: try scaling.measureIdleShards(shards: size)
        case .datacenter: try scaling.measureDatacenterLoss(nodes: size)
        case .large: try LargeScenario(testbed: testbed, driver: driver, count: size, record: record).run(types: types)
        case .overwrites: try storage.measureOverwrites(size)
        case .reader: try storage.measureLongReaders(seconds: Double(size))
        case .backup: try storage.measureBackup(megabytes: size)
        case .split, .grow: try storage.measureClusterChange(megabytes: size, grows: scenario == .grow)
        }
    }
}

/// Receives each row of a scenario's table as soon as it is measured.
typealias RecordRow = (_ name: String, _ row: Measurement) -> Void
