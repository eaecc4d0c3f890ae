import Foundation

/// Words the results of the recovery benchmark: the verdict, the bars, the tables' titles and the legend.
struct RecoveryReport {
    private let drivers: [any SystemDriver]
    private var report: FindingReport
    private var breakdowns: [String] = []

    /// The figure that a scenario's bars show.
    private static let bars: [(scenario: Recovery.Scenario, title: String, figure: String)] = [
        (.leader, "Leader killed: no writes for", "outage"), (.frozen, "Leader frozen: no writes for", "outage"),
        (.all, "All killed: first write after", "first write"), (.power, "Power cut: first write after", "first write"),
        (.follower, "Follower returns: current after", "current after"), (.wiped, "Disk lost: current after", "current after"),
    ]

    init(options: Recovery, scenarios: [Recovery.Scenario], drivers: [any SystemDriver], testbed: Testbed) {
        self.drivers = drivers
        let trips: String = options.distance.map(Text.short).joined(separator: "/")
        let legend: [String] =
            [
                "acknowledged: all writes that were answered with success, including those that created the keys. Each is checked.",
                "lost writes: acknowledged, and gone. wrong values: stored, but never sent, or refused.",
            ] + scenarios.flatMap(Self.legend).distinct
        report = FindingReport(
            title: "Crash recovery", subtitle: Testbed.subtitle(rounds: options.rounds),
            sections: scenarios.map { Self.section($0, options) },
            notes: legend + testbed.notes + (trips.isEmpty ? [] : ["A relay puts round trips of \(trips) ms between the nodes."])
                + drivers.map { "\($0.name): \($0.guarantee)" + ($0.isDurable ? " \($0.recovery)" : "") })
    }

    /// Returns a line of progress. A system that does not recover fails the benchmark, and the other results stand.
    mutating func add(_ result: Result<Measurement, any Error>, _ scenario: Recovery.Scenario, _ system: String, size: Int?, round: Int)
        -> String
    {
        switch result {
        case .success(let measured):
            report.add(measured, "\(scenario)", system, size: size, round: round)
            let first: Figure = measured.figures[0]
            return "\(first.name) \(first.unit.text(first.value)); \(Self.losses(in: measured.figures))"
        case .failure(let error):
            report.add(Measurement([Figure("unfinished runs", 1, allowed: 0...0)]), "\(scenario)", system, size: size, round: round)
            breakdowns.append("\(system) did not finish the scenario \(scenario), and its writes are not checked: \(error)")
            return "not finished: \(error)"
        }
    }

    func finished(machine: String) -> FindingReport {
        var finished: FindingReport = report
        let verdicts: [String] = drivers.compactMap { driver in
            let figures: [Figure] = report.findings.filter { $0.system == driver.name }.flatMap(\.figures)
            guard figures.contains(where: { $0.name == "acknowledged" }) else { return nil }
            let hasLost: Bool = figures.contains { $0.name == "lost writes" && $0.value > 0 }
            let remark: String =
                hasLost ? " (as it has to: it syncs once a second)" : " (but it has to lose some: do not trust this power cut)"
            return "\(driver.name): \(Self.losses(in: figures))" + (driver.isDurable ? "" : remark)
        }
        finished.heading = breakdowns + verdicts
        finished.chart = Self.chart(report)
        let command: String = (["decree"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
        finished.origin = [machine, "\(Date().ISO8601Format()): \(command)"]
        return finished
    }

    /// Shows each scenario at its last size. A system that may lose writes runs no fair race, so it has no bar.
    static func chart(_ report: FindingReport, prefix: String = "") -> BarChart {
        let panels: [BarChart.Panel] = bars.map { scenario, title, figure in
            let all: [Finding] = report.findings.filter { $0.scenario == "\(prefix)\(scenario)" && !$0.system.hasSuffix("everysec") }
            let size: String = all.last?.variant ?? ""
            let bars: [BarChart.Bar] = all.map(\.system).distinct.compactMap { system in
                let rounds: [Figure] = all.filter { $0.system == system && $0.variant == size }.flatMap(\.figures).filter {
                    $0.name == figure
                }
                return rounds.isEmpty
                    ? nil : BarChart.Bar(name: system, values: rounds.map(\.value), unit: .seconds, isHighlighted: system == "Decree")
            }
            return BarChart.Panel(title: size.isEmpty ? title : title.replacing(":", with: ", \(size) keys:"), bars: bars)
        }
        return BarChart(
            "Time to recover (less is better)", panels,
            legend: "Bars and numbers are medians. Lines show the range of the rounds. Each panel has its own scale.")
    }

    private static func losses(in figures: [Figure]) -> String {
        func sum(_ name: String) -> String { figures.filter { $0.name == name }.summary ?? "0" }
        return "\(sum("lost writes")) of \(sum("acknowledged")) acknowledged writes lost, \(sum("wrong values")) wrong"
    }

    private static func legend(_ scenario: Recovery.Scenario) -> [String] {
        let outage = "outage: the longest time between two acknowledged writes; 0 if below 20 ms. failed: writes with an error or no reply."
        let latency = "longest latency: of a write that succeeded. It includes waits for a server's own timeout, which is 7 s in etcd."
        let follower: [String] = [
            outage, "current after: from the node's start until it has what the leader had 20 ms and a round trip earlier.",
            "undisturbed: the rate of writes before the kill. share meanwhile: the part of that rate while the node catches up.",
            "memory, received: the peak memory of that node, and the bytes that its peers have sent it.",
        ]
        return switch scenario {
        case .all: ["one node: the time that a single killed node needs to restart and catch up."]
        case .power: [SyncedTree.limits]
        case .leader, .frozen: [outage, "at its return: the outage when the former leader comes back.", latency]
        case .follower: follower
        case .wiped:
            follower + ["replaced after: until the node is current and a full member. Decree lets it vote only once it is current."]
        case .kills: [outage]
        case .rolling: [outage, latency]
        }
    }

    private static func section(_ scenario: Recovery.Scenario, _ options: Recovery) -> FindingReport.Section {
        let openLoop = "under an open loop of \(Text.number(options.rate)) writes a second from \(options.clients) clients of all nodes"
        let (title, note): (String, String) =
            switch scenario {
            case .all:
                ("Everything killed", "From the restart of all nodes to the first write and read; then one node until it is current.")
            case .power: ("Power cut", "All nodes are killed under full load, and restart with only what they had synced.")
            case .leader: ("Leader killed", "kill -9 \(openLoop).")
            case .frozen: ("Leader frozen", "SIGSTOP for 4 s \(openLoop). Like a dead machine, it closes no connection.")
            case .follower: ("Follower away", "It misses \(Text.number(options.missed)) writes, and restarts under full load.")
            case .wiped: ("Follower that has lost its disk", "It restarts with an empty directory under full load, and is replaced.")
            case .kills: ("Random kills", "kill -9 of random nodes for \(Text.seconds(options.killSeconds)) of full load.")
            case .rolling: ("Rolling restart", "One node after the other gets SIGTERM and restarts, \(openLoop).")
            }
        return FindingReport.Section("\(scenario)", title, note: note, variantTitle: scenario.restartsAll ? "keys" : "")
    }
}
