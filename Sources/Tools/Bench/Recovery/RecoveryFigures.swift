/// Selects the figures of the recovery benchmark that its summary and the docs show.
struct RecoveryFigures {
    let report: FindingReport
    /// What an overview puts before the scenarios' names.
    var prefix = ""

    /// The scenarios that have bars, and the figure that those show.
    static let timed: [(scenario: Recovery.Scenario, title: String, meaning: String, figure: String)] = [
        (.leader, "Leader killed", "no writes for", "outage"),
        (.frozen, "Leader frozen", "no writes for", "outage"),
        (.all, "All killed", "first write after", "first write"),
        (.power, "Power cut", "first write after", "first write"),
        (.follower, "Follower returns", "current after", "current after"),
        (.wiped, "Disk lost", "current after", "current after"),
    ]

    var chart: BarChart {
        let panels = Self.timed.map { scenario, title, meaning, figure in
            let found = compared(in: scenario)
            let bars: [BarChart.Bar] = found.map(\.system).distinct.compactMap { system in
                let rounds = found.filter { $0.system == system }
                let times = rounds.figures(figure).map(\.value)
                let name = rounds[0].setup?.label ?? system
                return times.isEmpty ? nil : BarChart.Bar(name: name, values: times, unit: .seconds, isHighlighted: system == "Decree")
            }
            return BarChart.Panel(title: "\(title)\(size(of: found)): \(meaning)", bars: bars)
        }
        let rounds = panels.flatMap(\.bars).map(\.values.count).max() ?? 1
        let legend = rounds == 1 ? "Bars show one round." : "Bars and numbers are medians of \(rounds) rounds. Lines show their range."
        return BarChart("Time to recover (less is better)", panels, legend: legend + " Each panel has its own scale.")
    }

    /// Decree's times as shares of etcd's with the same timers, and the lost writes.
    var markdown: String {
        let shares: [[String]] = Self.timed.compactMap { scenario, title, _, figure in
            let found = compared(in: scenario)
            func median(_ system: String) -> Double { found.filter { $0.system == system }.figures(figure).map(\.value).median }
            let share = median("Decree") / median(EtcdDriver.Timers.decree.system)
            return share.isFinite ? [title + size(of: found), Text.plain(share, digits: 2)] : nil
        }
        let all = Self.timed.flatMap { findings($0.scenario) }
        let losses = all.map(\.system).distinct.map { system in
            [system] + ["acknowledged", "lost writes"].map { name in all.filter { $0.system == system }.figures(name).summary ?? "–" }
        }
        let tables = [
            [["", "Decree's time relative to etcd with Decree's timers"]] + shares,
            [["", "acknowledged writes", "of them lost"]] + losses,
        ]
        return (tables.filter { $0.count > 1 }.map(Text.markdownTable) + report.origin.prefix(1)).joined(separator: "\n\n")
    }

    var damageMarkdown: String {
        let all = findings(.damage)
        let columns = ["wrong answers", "refused reads", "exits", "replaced", "left on disk", "sound after"]
        let rows = all.map { [$0.system, $0.variant] }.distinct.map { names in
            let rounds = all.filter { [$0.system, $0.variant] == names }
            return names + ["\(rounds.count)"] + columns.map { rounds.figures($0).summary ?? "never" }
        }
        let table = Text.markdownTable([["one server" + size(of: all), "damage", "runs"] + columns] + rows)
        return ([table] + report.origin.prefix(1)).joined(separator: "\n\n")
    }

    private func findings(_ scenario: Recovery.Scenario) -> [Finding] { report.findings.filter { $0.scenario == "\(prefix)\(scenario)" } }

    /// A scenario's findings at its last size. The control may lose writes, so its times can't be compared.
    private func compared(in scenario: Recovery.Scenario) -> [Finding] {
        let all = findings(scenario).filter { $0.setup?.isControl != true }
        return all.filter { $0.variant == all.last?.variant }
    }

    private func size(of findings: [Finding]) -> String { findings.last?.setup.map { ", \(Text.number($0.keys)) keys" } ?? "" }
}
