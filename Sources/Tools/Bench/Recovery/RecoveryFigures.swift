/// Selects the figures of the recovery benchmark that its summary and the docs show.
package struct RecoveryFigures {
    /// The results of one scenario at one data size. Each size is shown separately, since the fastest system can depend on the size.
    private struct TimedScenario {
        let scenario: Recovery.Scenario
        let title: String
        let caption: String
        let figure: String
        let findings: [Finding]

        func times(of system: String) -> [Double] { findings.filter { $0.system == system }.figures(figure).map(\.value) }
    }

    let report: FindingReport

    package init(report: FindingReport) { self.report = report }

    /// The scenarios that get a bar chart, and the figure that each chart shows.
    static let timed: [(scenario: Recovery.Scenario, title: String, caption: String, figure: String)] = [
        (.leader, "Leader killed", "no writes for", "outage"),
        (.frozen, "Leader frozen", "no writes for", "outage"),
        (.all, "All killed", "first write after", "first write"),
        (.power, "Power cut", "first write after", "first write"),
        (.follower, "Follower returns", "current after", "current after"),
        (.wiped, "Disk lost", "current after", "current after"),
    ]

    var chart: BarChart { chart("Time to recover") { _ in true } }
    package var nodeChart: BarChart { chart("Time to recover when one server fails") { !$0.restartsAll } }
    package var restartChart: BarChart { chart("Time to recover when all servers fail") { $0.restartsAll } }

    /// One stacked bar for each recovery in which a node starts. It shows one round, since the medians of phases would not add up.
    var phaseChart: BarChart {
        let panels = timedScenarios.map { timed in
            let bars: [BarChart.Bar] = timed.findings.map(\.system).distinct.compactMap { system in
                let rounds = timed.findings.filter { $0.system == system }.compactMap(\.phases).map {
                    BarChart.Bar(name: system, parts: $0)
                }
                return rounds.isEmpty ? nil : rounds.sorted { $0.values[0] < $1.values[0] }[rounds.count / 2]
            }
            return BarChart.Panel(title: timed.title, bars: bars)
        }
        let legend = "The new leader's start, or the returning follower's, in the median round. It ends when all its shards have caught up."
        return BarChart("Where a start's time went", panels, legend: legend, sharesScale: true)
    }

    /// A Markdown summary of the lost writes, and of Decree's recovery times relative to those of etcd with the same timers.
    package var markdown: String {
        let shares: [[String]] = timedScenarios.compactMap { timed in
            let share = timed.times(of: "Decree").median / timed.times(of: EtcdDriver.Timers.decree.system).median
            return share.isFinite ? [timed.title, Text.fixedPoint(share, digits: 2)] : nil
        }
        let all = Self.timed.flatMap { findings($0.scenario) }
        let losses = all.map(\.system).distinct.map { system in
            let counts = ["lost writes", "acknowledged"].map { name in all.filter { $0.system == system }.figures(name).summary ?? "–" }
            return "\(system): \(counts[0]) of \(counts[1])"
        }
        let table = shares.isEmpty ? [] : [Text.markdownTable([["", "Decree's time relative to etcd with Decree's timers"]] + shares)]
        return (table + ["Acknowledged writes that were lost: \(losses.joined(separator: "; "))."] + report.origin.prefix(1))
            .joined(separator: "\n\n")
    }

    package var damageMarkdown: String {
        let all = findings(.damage)
        let columns = ["wrong answers", "refused reads", "replaced", "left on disk", "sound after"]
        let rows = all.map { [$0.system, $0.variant] }.distinct.map { names in
            names + columns.map { all.filter { [$0.system, $0.variant] == names }.figures($0).summary ?? "never" }
        }
        let table = Text.markdownTable(
            [["one server" + size(of: all), "damage"] + columns.map { RecoveryReport.headings[$0] ?? $0 }] + rows)
        let sums = all.map(\.round).max().flatMap { $0 > 1 ? ["The counts are sums of \($0) rounds."] : nil } ?? []
        return ([table] + sums + report.origin.prefix(1)).joined(separator: "\n\n")
    }

    private func chart(_ title: String, shows: (Recovery.Scenario) -> Bool) -> BarChart {
        let panels = timedScenarios.filter { shows($0.scenario) }.map { timed in
            let bars: [BarChart.Bar] = timed.findings.map(\.system).distinct.compactMap { system in
                let times = timed.times(of: system)
                let name = timed.findings.first { $0.system == system }?.setup?.label ?? system
                return times.isEmpty
                    ? nil : BarChart.Bar(name: name, values: times, unit: .seconds, isHighlighted: system.hasPrefix("Decree"))
            }
            return BarChart.Panel(title: "\(timed.title): \(timed.caption)", bars: bars)
        }
        let rounds = panels.flatMap(\.bars).map(\.values.count)
        let medians = rounds.max().flatMap {
            $0 > 1 ? "A bar with a line is the median of \($0) rounds, and the line shows their range." : nil
        }
        let single = !rounds.contains(1) ? nil : medians == nil ? "Bars show one round." : "The others show one round."
        let legend = [medians, single, "All panels share one scale."].compactMap(\.self).joined(separator: " ")
        return BarChart(title + " (less is better)", panels, legend: legend, sharesScale: true)
    }

    /// The timed scenarios at each size. The control server is left out: it may lose writes, so its times are not comparable.
    private var timedScenarios: [TimedScenario] {
        Self.timed.flatMap { scenario, title, caption, figure in
            let all = findings(scenario).filter { $0.setup?.isControl != true }
            return all.map(\.variant).distinct.map { variant in
                let found = all.filter { $0.variant == variant }
                return TimedScenario(scenario: scenario, title: title + size(of: found), caption: caption, figure: figure, findings: found)
            }
        }
    }

    /// The findings of a scenario. A report that combines several benchmarks names the scenario `part/scenario`.
    private func findings(_ scenario: Recovery.Scenario) -> [Finding] {
        report.findings.filter { $0.scenario == "\(scenario)" || $0.scenario.hasSuffix("/\(scenario)") }
    }

    private func size(of findings: [Finding]) -> String { findings.last?.setup.map { ", \(Text.number($0.keys)) keys" } ?? "" }
}
