/// Selects the figures of an overview that the docs show, as plots and as Markdown. Each figure has one place.
package struct OverviewFigures {
    private let report: FindingReport
    private let options: Overview
    private let delay: SyncDelay

    private static let decree: String = "Decree"
    /// The mark for a figure that the run does not have.
    private static let absent: String = "–"

    package init(_ report: FindingReport, options: Overview, delay: SyncDelay) {
        self.report = report
        self.options = options
        self.delay = delay
    }

    func chart(_ chart: GeneratedDocs.Chart) -> BarChart {
        let slow: String = "\(delay) more for each sync"
        switch chart {
        case .throughput:
            let loads: [(title: String, scenario: String)] = [
                ("SET", "writes/set"), ("SET, \(slow)", "slow-writes/set"), ("GET", "loads/get"),
                ("A rate limiter in Lua", "loads/script-limiter"), ("SET, pipelines of 16", "loads/set-pipelined"),
                ("GET, pipelines of 16", "loads/get-pipelined"),
            ]
            return BarChart("Operations a second of 64 clients (more is better)", loads.map { panel($0.title, "throughput", $0.scenario) })
        case .latency:
            return BarChart(
                "Median time of a single client's SET (less is better)",
                [panel("This disk", "p50", "latency/set"), panel(slow, "p50", "slow-latency/set")])
        case .shards:
            return BarChart(
                "SET by the number of shards that one node leads",
                [shardsPanel("CPU of all nodes for a SET", "CPU per operation"), shardsPanel("Operations a second", "throughput")])
        case .recovery: return recovery.chart
        case .wan: return wan.chart
        }
    }

    func markdown(_ block: GeneratedDocs.Block) -> String {
        switch block {
        case .headline: headline
        case .setup: setup
        case .load: load
        case .steady: steady
        case .scripts: scripts
        case .tables: tables
        case .memory: memory
        case .recovery: recovery.markdown
        case .damage: recovery.damageMarkdown
        case .machines: machines
        case .wan: wan.markdown
        case .large: large
        case .operations: operations
        }
    }

    // Blocks

    /// Ratios, since the plots have the rates. It has every load, and so also the worst.
    private var headline: String {
        let loads: [(title: String, scenario: String)] = [
            ("`SET`", "writes/set"), ("`SET`, \(delay) more for each sync", "slow-writes/set"), ("`GET`", "loads/get"),
            ("a rate limiter in Lua", "loads/script-limiter"), ("`GET`, pipelines of 16", "loads/get-pipelined"),
            ("`SET`, pipelines of 16", "loads/set-pipelined"), ("a job queue in Lua", "loads/script-queue"),
            ("a script that reads one key", "loads/script-read"), ("`SET`, in eight shards", "writes/set-8-shards"),
        ]
        let peers: [String] = systems("writes/set").filter { $0 != Self.decree }
        let rows: [[String]] = loads.map { title, scenario in
            let own: Double = values("throughput", scenario, Self.decree).median
            return [title]
                + peers.map { peer in
                    let ratio: Double = own / values("throughput", scenario, peer).median
                    return ratio.isFinite ? Text.plain(ratio, digits: ratio < 1 ? 2 : 1) + " ×" : Self.absent
                }
        }
        return Text.markdownTable([["Decree's throughput relative to"] + peers] + rows)
    }

    /// Kills cause errors on purpose.
    private var setup: String {
        let rounds: String =
            options.rounds == 1 ? "Plots show one round." : "Bars are medians of \(options.rounds) rounds, and lines show their range."
        return
            "\(report.subtitle)\nThere are \(Text.number(options.keys)) keys, and `SET` is measured for \(Text.short(options.seconds)) s. "
            + rounds + errors { !$0.hasPrefix("recovery/") }
    }

    private var load: String {
        let rows: [[String]] = systems("writes/set").map { system in
            [system, cell("p99", "writes/set", system), cell("p99", "slow-writes/set", system), cell("memory", "writes/set", system)]
        }
        return Text.markdownTable([["`SET` of 64 clients", "p99", "p99, slower syncs", "memory of the largest server"]] + rows) + "\n\n"
            + costs(of: [("`SET`", "writes/set"), ("`SET`, pipelines of 16", "loads/set-pipelined")], BlockDevice.figureNames)
    }

    private var steady: String {
        let scenario = "steady/set"
        let rows = systems(scenario).map { system in
            [system] + ["throughput", "p50", "p99", "p99.9", "longest", "never sent"].map { cell($0, scenario, system) }
        }
        let heading = ["`SET` for \(Text.short(options.steadySeconds)) s", "answered", "p50", "p99", "p99.9", "longest", "never sent"]
        return Text.markdownTable([heading] + rows) + origin(of: [scenario])
    }

    private var scripts: String {
        costs(
            of: [
                ("a job queue: five calls on a counter, a hash and a list", "loads/script-queue"),
                ("a script that reads one key", "loads/script-read"),
            ], ["throughput", "p99", "CPU per operation"])
    }

    private var tables: String {
        let keys = Text.number(options.tableKeys)
        return diskCosts(of: [
            ("`GET` among \(keys) keys", "tables/large-get"), ("`SET` among them", "tables/large-set"),
            ("`HGETALL` among \(Text.number(options.hashKeys)) hashes of ten fields", "hashes/large-hgetall"),
        ])
    }

    private var memory: String {
        let size = "\(Text.number(options.memoryKeys)) keys, in \(options.memoryMiB) MiB of memory"
        return diskCosts(of: [("`GET` among \(size)", "memory/large-get"), ("`SET` among them", "memory/large-set")])
    }

    private func diskCosts(of loads: [(title: String, scenario: String)]) -> String {
        costs(of: loads, ["throughput", "p99", "CPU per operation"] + BlockDevice.figureNames + ["memory"])
            + origin(of: loads.map(\.scenario))
    }

    private func costs(of loads: [(title: String, scenario: String)], _ names: [String]) -> String {
        let rows = loads.flatMap { title, scenario in
            systems(scenario).enumerated().map { index, system in
                [index == 0 ? title : "", system] + names.map { cell($0, scenario, system) }
            }
        }
        return Text.markdownTable([["64 clients", "system"] + names] + rows)
    }

    /// A part may have been measured by itself, on another machine.
    private func origin(of scenarios: [String]) -> String { "\n\n" + report.subtitle + errors { scenarios.contains($0) } }

    /// Errors lower a throughput, so the reader has to know them.
    private func errors(in isShown: (_ scenario: String) -> Bool) -> String {
        let failed = report.findings.filter { !$0.errors.isEmpty && isShown($0.scenario) }
        func name(_ finding: Finding) -> String { "\(finding.system) in `\(finding.scenario)`" }
        let errors = failed.map(name).distinct.map { load in "\(load) (\(Text.errors(failed.filter { name($0) == load }.errors)))" }
        return errors.isEmpty ? "" : "\nSome operations failed: \(Text.list(errors))."
    }

    private var machines: String {
        let scenario: String = "machines/machines"
        let size: String = report.findings.first { $0.scenario == scenario }?.variant ?? Self.absent
        let loads: [(title: String, name: String)] = [
            ("`SET`", "set"), ("`SET`, pipelines of 16", "set-pipelined"), ("`GET`", "get"), ("`GET`, pipelines of 16", "get-pipelined"),
        ]
        let rows: [[String]] = loads.map { title, name in
            let names: [String] = [true, false].map { MachinesScenario.rowName(name, isBaseline: $0) }
            return [title] + names.map { cell(MachinesScenario.busiest, scenario, $0) } + [cell(MachinesScenario.gain, scenario, names[1])]
        }
        let heading: [String] = ["the busiest node's CPU time for an operation", "3 nodes", "\(size) nodes", "gain"]
        return Text.markdownTable([heading] + rows) + origin(of: [scenario])
    }

    private var recovery: RecoveryFigures { RecoveryFigures(report: report, prefix: "recovery/") }

    private var wan: WanFigures { WanFigures(report, prefix: "wan/") }

    private var large: String {
        let size: String = report.findings.first { $0.scenario == "large/large" }?.variant ?? Self.absent
        let commands: [(title: String, row: String)] = [
            ("`HGETALL`", "hash: HGETALL"), ("`COPY` of a hash", "hash: COPY REPLACE"), ("`RESTORE` of a hash", "hash: RESTORE"),
            ("`HDEL` of a quarter", "hash: HDEL"), ("`ZRANGE` of all", "zset: ZRANGE"),
            ("`ZREMRANGEBYSCORE` of a half", "zset: ZREMRANGEBYSCORE"), ("`ZUNIONSTORE` of two keys", "zset: ZUNIONSTORE"),
        ]
        let rows: [[String]] = commands.map { title, row in
            [title] + ["takes", "longest wait", "memory"].map { cell($0, "large/large", row) }
        }
        return Text.markdownTable([["on \(size) elements", "takes", "others wait", "peak memory"]] + rows)
    }

    private var operations: String {
        let size: String = report.findings.first { $0.scenario == "operations/split" }?.variant ?? Self.absent
        func backup(_ name: String) -> String { cell(name, "operations/backup", Self.decree) }
        func split(_ name: String, _ phase: String = "during") -> String { cell(name, "operations/split", phase) }
        return Text.markdownTable([
            ["a shard of \(size) MB", "speed", "p99 of writes", "longest write"],
            ["no operation", "", split("p99", "before"), split("longest", "before")],
            ["`decree backup`", backup("a second") + "/s", backup("p99"), backup("longest")],
            ["a split in two", split("takes"), split("p99"), split("longest")],
        ])
    }

    // Looking up figures

    private func systems(_ scenario: String) -> [String] { report.findings.filter { $0.scenario == scenario }.map(\.system).distinct }

    /// One for each round.
    private func figures(_ name: String, _ scenario: String, _ system: String, variant: String? = nil) -> [Figure] {
        report.findings.filter { $0.scenario == scenario && $0.system == system && $0.variant == variant ?? $0.variant }
            .flatMap(\.figures).filter { $0.name == name }
    }

    private func values(_ name: String, _ scenario: String, _ system: String, variant: String? = nil) -> [Double] {
        figures(name, scenario, system, variant: variant).map(\.value)
    }

    private func cell(_ name: String, _ scenario: String, _ system: String, variant: String? = nil) -> String {
        figures(name, scenario, system, variant: variant).summary ?? (BlockDevice.figureNames.contains(name) ? "unknown" : Self.absent)
    }

    private func bar(_ name: String, _ figures: [Figure], isHighlighted: Bool) -> BarChart.Bar? {
        // A load without a successful operation has a latency of 0, which would look best.
        let measured: [Figure] = figures.filter { $0.unit != .microseconds || $0.value > 0 }
        return measured.first.map { BarChart.Bar(name: name, values: measured.map(\.value), unit: $0.unit, isHighlighted: isHighlighted) }
    }

    private func panel(_ title: String, _ name: String, _ scenario: String) -> BarChart.Panel {
        BarChart.Panel(
            title: title, bars: systems(scenario).compactMap { bar($0, figures(name, scenario, $0), isHighlighted: $0 == Self.decree) })
    }

    private func shardsPanel(_ title: String, _ name: String) -> BarChart.Panel {
        let scenario: String = "shards/shards"
        let bars: [BarChart.Bar] = report.findings.filter { $0.scenario == scenario }.map(\.variant).distinct.compactMap { count in
            bar(count == "1" ? "1 shard" : "\(count) shards", figures(name, scenario, Self.decree, variant: count), isHighlighted: true)
        }
        return BarChart.Panel(title: title, bars: bars)
    }
}
