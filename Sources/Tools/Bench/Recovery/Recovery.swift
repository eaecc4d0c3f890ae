import ArgumentParser
import Foundation

/// Kills servers under load, and measures what their clients see. Each round covers all systems.
package struct Recovery: ParsableArguments {
    enum Scenario: String, CaseIterable, ExpressibleByArgument {
        case all, leader, follower, wiped, kills, rolling
    }

    @OptionGroup var systems: Systems

    @Option(parsing: .upToNextOption, help: "The scenarios to run.")
    var scenarios: [Scenario] = Scenario.allCases

    @Option(help: "How often each measurement is repeated; tables show medians and the worst.")
    var rounds: Int = 1

    @Option(parsing: .upToNextOption, help: "Numbers of keys that are there when everything is killed.")
    var sizes: [Int] = [10_000, 100_000]

    @Option(help: "How many keys there are while a follower is away.")
    var keys: Int = 10_000

    @Option(help: "Bytes of a value, at least 20.")
    var valueSize: Int = 256

    @Option(help: ArgumentHelp("The rate of writes in the scenarios leader and rolling.", valueName: "per-second"))
    var rate: Double = 500

    @Option(help: "The number of connections.")
    var clients: Int = 32

    @Option(help: ArgumentHelp("How long a client waits for a write before it tries the next node.", valueName: "seconds"))
    var timeout: Double = 10

    @Option(help: ArgumentHelp("How long the follower is away.", valueName: "seconds"))
    var away: Double = 5

    @Option(help: ArgumentHelp("How long random kills go on.", valueName: "seconds"))
    var killSeconds: Double = 20

    @Option(help: "The seed of the random kills.")
    var seed: UInt64 = 1

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require((sizes + [rounds, keys, clients]).allSatisfy { $0 >= 1 }, "rounds, sizes, keys and clients: at least 1")
        try require(
            rate >= 1 && away > 0 && killSeconds > 0 && valueSize >= 20, "rate, away and kill-seconds: above 0; value-size: from 20")
        try require(timeout > 0 && timeout <= 3600, "timeout: above 0, up to 3600")
        let drivers = try systems.drivers(on: testbed)
        var report = FindingReport(
            title: "Crash recovery", subtitle: Testbed.subtitle(rounds: rounds), sections: scenarios.map(section),
            notes: testbed.notes + drivers.map { "\($0.name): \($0.guarantee) \($0.recovery)" } + legend)
        for round in 1...rounds {
            for scenario in scenarios {
                // A single server has no followers.
                for driver in drivers where driver.endpoints.count > 1 || (scenario != .follower && scenario != .wiped) {
                    testbed.say("round \(round), \(scenario): \(driver.name)")
                    for size in scenario == .all ? sizes.map(Optional.some) : [nil] {
                        let run = RecoveryRun(options: self, cluster: try testbed.start(driver))
                        report.add(
                            try run.measure(scenario, keys: size ?? keys, round: round), "\(scenario)", driver.name, size: size,
                            round: round)
                    }
                }
            }
        }
        let command = (["decree"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
        report.heading =
            drivers.map { Self.verdict(on: $0.name, report) } + [
                try Machine(testbed: testbed).description(drivers), "\(Date().ISO8601Format()): \(command)",
            ]
        return report
    }

    private static func verdict(on system: String, _ report: FindingReport) -> String {
        let checked = report.findings.filter { $0.system == system && $0.figures.contains { $0.name == "lost writes" } }
        guard !checked.isEmpty else { return "\(system): no writes were checked; the scenarios leader, kills and rolling do that" }
        func sum(_ names: String...) -> String {
            checked.flatMap(\.figures).filter { names.contains($0.name) && $0.unit == .count }.summary ?? "0"
        }
        return
            "\(system): \(sum("lost writes")) of \(sum("writes", "acknowledged")) acknowledged writes lost, \(sum("wrong values")) wrong "
            + "(checked in: \(checked.map(\.scenario).distinct.joined(separator: ", ")))"
    }

    /// Explains the columns of the scenarios that run.
    private var legend: [String] {
        scenarios.flatMap { scenario -> [String] in
            switch scenario {
            case .all: ["one node: the time that a single killed node needs to restart and catch up."]
            case .follower, .wiped:
                ["undisturbed: the rate of writes before the kill. share meanwhile: the part of that rate while the node catches up."]
            case .leader, .kills, .rolling:
                [
                    "outage: the longest time between two acknowledged writes. failed: writes that got an error or no reply.",
                    "Clients wait \(Text.short(timeout)) s for a reply (--timeout), so an outage may include a server's own request timeout: 7 s in etcd.",
                ]
            }
        }.distinct
    }

    private func section(_ scenario: Scenario) -> FindingReport.Section {
        let openLoop = "under an open loop of \(Text.number(rate)) writes a second from \(clients) clients of all nodes"
        let (title, note) =
            switch scenario {
            case .all:
                ("Everything killed", "From the restart of all nodes to the first write and read; then one node until it is current.")
            case .leader: ("Leader killed", "kill -9 \(openLoop). The outage is the longest time between two acknowledged writes.")
            case .follower: ("Follower away", "Down for \(Text.seconds(away)) of full load; from its restart until it is current.")
            case .wiped: ("Follower that has lost its disk", "It restarts with an empty directory, and is replaced.")
            case .kills:
                ("Random kills", "kill -9 of random nodes for \(Text.seconds(killSeconds)) of full load; then each key is checked.")
            case .rolling: ("Rolling restart", "One node after the other gets SIGTERM and restarts, \(openLoop).")
            }
        return FindingReport.Section("\(scenario)", title, note: note, variantTitle: scenario == .all ? "keys" : "")
    }
}
