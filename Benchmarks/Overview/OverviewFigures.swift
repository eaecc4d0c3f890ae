package import DecreeBench

/// Selects the figures of an overview that the docs show, as plots and as Markdown.
package struct OverviewFigures {
    private let report: FindingReport
    private let options: Overview
    private let delay: SyncDelay

    private static let decree: String = "Decree"
    /// The placeholder for a figure that the run did not measure.
    private static let absent: String = "–"
    private static let eightShards: String = "shards/set-8-shards"
    private static let machines: String = "machines/machines"
    private static let costNames: [String] = ["p99", "memory"] + BlockDevice.figureNames
    private static let costHeadings: [String] = ["p99", "memory", "written", "reads", "writes", "flushes"]

    package init(_ report: FindingReport, options: Overview, delay: SyncDelay) {
        self.report = report
        self.options = options
        self.delay = delay
    }

    func chart(_ chart: GeneratedDocs.Chart) -> BarChart {
        let slow = "\(delay) more for each sync"
        switch chart {
        case .throughput:
            let loads: [(title: String, scenario: String)] = [
                ("SET", "writes/set"), ("SET, \(slow)", "slow-writes/set"), ("GET", "loads/get"),
                ("A rate limiter in Lua", "loads/script-limiter"), ("SET, pipelines of 16", "loads/set-pipelined"),
                ("GET, pipelines of 16", "loads/get-pipelined"),
            ]
            let panels = loads.map { panel($0.title, "throughput", $0.scenario) }
            return BarChart("Operations a second of 64 clients (more is better)", panels, legend: "Each panel has its own scale.")
        case .latency:
            return BarChart(
                "Median time of a single client's SET (less is better)",
                [panel("This disk", "p50", "latency/set"), panel(slow, "p50", "slow-latency/set")], sharesScale: true)
        case .shards:
            return BarChart(
                "SET by the number of shards that one node leads",
                [shardsPanel("CPU of all nodes for a SET", "CPU per operation"), shardsPanel("Operations a second", "throughput")])
        case .recovery: return recovery.nodeChart
        case .restart: return recovery.restartChart
        case .wan: return wan.chart
        }
    }

    /// The Markdown of one block. `measured` has the parts that this run has finished so far.
    func markdown(_ block: GeneratedDocs.Block, measured: Set<Overview.Part>) -> String {
        let text: String =
            switch block {
            case .headline: headline
            case .gain: gain
            case .setup: setup(measured: measured)
            case .rates: rates
            case .load: load
            case .steady: steady
            case .tables: tables
            case .memory: memory
            case .recovery: recovery.markdown
            case .damage: recovery.damageMarkdown
            case .machines: machines
            case .idle: idle
            case .wan: wan.markdown
            case .large: large
            case .operations: operations
            }
        return ([text] + footnotes(of: block)).joined(separator: "\n\n")
    }

    private func footnotes(of block: GeneratedDocs.Block) -> [String] {
        guard !block.isInReadme, block == .setup || block.parts != Overview.Part.comparisons else { return [] }
        // Name the machine, unless this run also writes the `setup` block. An older `setup` may describe another machine.
        let machine = Overview.Part.comparisons.isSubset(of: options.parts) ? [] : [report.subtitle]
        // Kills and damage cause errors on purpose.
        return machine + (block == .recovery || block == .damage ? [] : errors(in: block.parts))
    }

    /// A footnote that lists the failed operations, if any. Errors lower the throughput, so the reader has to know about them.
    private func errors(in parts: Set<Overview.Part>) -> [String] {
        let failed = report.findings.filter { row in !row.errors.isEmpty && parts.contains { row.scenario.hasPrefix("\($0.rawValue)/") } }
        func name(_ finding: Finding) -> String { "\(finding.system) in `\(finding.scenario)`" }
        let errors = failed.map(name).distinct.map { load in "\(load) (\(Text.errors(failed.filter { name($0) == load }.errors)))" }
        return errors.isEmpty ? [] : ["Some operations failed: \(Text.list(errors))."]
    }

    // Blocks

    /// The loads of the headline table. It lists every load, including the worst.
    private var headlineLoads: [(title: String, scenario: String)] {
        [
            ("`SET`", "writes/set"), ("`SET`, \(delay) more for each sync", "slow-writes/set"), ("`GET`", "loads/get"),
            ("`GET`, with `reads: lease`", "loads/get-lease"),
            ("a rate limiter in Lua", "loads/script-limiter"), ("`GET`, pipelines of 16", "loads/get-pipelined"),
            ("`SET`, pipelines of 16", "loads/set-pipelined"), ("a job queue in Lua", "loads/script-queue"),
            ("a script that reads one key", "loads/script-read"), ("`SET`, in eight shards", Self.eightShards),
        ]
    }

    private var peers: [String] { systems("writes/set").filter { $0 != Self.decree } }

    /// The other systems have no shards, so Decree's `SET` on eight shards is compared with their plain `SET`.
    private func throughput(_ scenario: String, _ system: String) -> [Figure] {
        figures("throughput", scenario == Self.eightShards && system != Self.decree ? "writes/set" : scenario, system)
    }

    private var headline: String {
        let rows: [[String]] = headlineLoads.map { title, scenario in
            let own = throughput(scenario, Self.decree)
            return [title, own.summary ?? Self.absent]
                + peers.map { peer in
                    let ratio = own.map(\.value).median / throughput(scenario, peer).map(\.value).median
                    return ratio.isFinite ? Text.fixedPoint(ratio, digits: ratio < 1 ? 2 : 1) + " ×" : Self.absent
                }
        }
        return Text.markdownTable([["", Self.decree] + peers.map { "relative to \($0)" }] + rows)
    }

    private var rates: String {
        let systems = [Self.decree] + peers
        let rows = headlineLoads.map { title, scenario in [title] + systems.map { throughput(scenario, $0).summary ?? Self.absent } }
        return Text.markdownTable([["64 clients"] + systems] + rows)
    }

    private func setup(measured: Set<Overview.Part>) -> String {
        let rounds: String =
            options.rounds == 1
            ? "Comparisons show one round." : "Comparisons show medians of \(options.rounds) rounds; lines show their range."
        let others = Overview.Part.allCases.filter { !measured.contains($0) }.map { "`\($0.rawValue)`" }
        return
            "\(report.subtitle)\nThere are \(Text.number(options.keys)) keys, and `SET` is measured for \(Text.compactNumber(options.seconds)) s. "
            + rounds + (others.isEmpty ? "" : "\nThese parts are from another run: \(Text.list(others)).")
    }

    private var load: String {
        let rows: [[String]] = systems("writes/set").map { system in
            [system] + Self.costNames.map { cell($0, "writes/set", system) }
        }
        return Text.markdownTable([["`SET`"] + Self.costHeadings] + rows)
    }

    private var steady: String {
        let scenario = "steady/set"
        let rows = systems(scenario).map { system in
            [system] + ["throughput", "p50", "p99", "p99.9", "longest", "never sent"].map { cell($0, scenario, system) }
        }
        let heading = [
            "`SET` for \(Text.compactNumber(options.steadySeconds)) s", "answered", "p50", "p99", "p99.9", "longest", "never sent",
        ]
        return Text.markdownTable([heading] + rows)
    }

    private var tables: String {
        costs(of: [
            ("`GET` among \(Text.number(options.tableKeys)) keys", "tables/large-get"), ("`SET` among them", "tables/large-set"),
            ("`HGETALL` among \(Text.number(options.hashKeys)) hashes of ten fields", "hashes/large-hgetall"),
        ])
    }

    private var memory: String {
        let size = "\(Text.number(options.memoryKeys)) keys, in \(options.memoryMiB) MiB of memory"
        return costs(of: [("`GET` among \(size)", "memory/large-get"), ("`SET` among them", "memory/large-set")])
    }

    private func costs(of loads: [(title: String, scenario: String)]) -> String {
        let rows = loads.flatMap { title, scenario in
            systems(scenario).enumerated().map { index, system in
                [index == 0 ? title : "", system] + (["throughput"] + Self.costNames).map { cell($0, scenario, system) }
            }
        }
        return Text.markdownTable([["64 clients", "system", "throughput"] + Self.costHeadings] + rows)
    }

    private var gain: String {
        let gains = report.findings.filter { $0.scenario == Self.machines }.figures(MachinesScenario.gain).map(\.value)
        let range = [gains.min(), gains.max()].map { $0.map { Text.fixedPoint($0, digits: 1) } ?? Self.absent }
        return "With the same share of a processor for each node, \(size(Self.machines)) nodes serve "
            + "[\(range.distinct.joined(separator: " to ")) times the rate of three](docs/performance.md#more-machines)."
    }

    private var machines: String {
        let loads: [(title: String, name: String)] = [
            ("`SET`", "set"), ("`SET`, pipelines of 16", "set-pipelined"), ("`GET`", "get"), ("`GET`, pipelines of 16", "get-pipelined"),
        ]
        let rows: [[String]] = loads.map { title, name in
            let names = [true, false].map { MachinesScenario.rowName(name, isBaseline: $0) }
            return [title] + names.map { cell("throughput", Self.machines, $0) } + [cell(MachinesScenario.gain, Self.machines, names[1])]
        }
        let quota = cell(MachinesScenario.quota, Self.machines, MachinesScenario.rowName("set", isBaseline: true))
        return Text.markdownTable([["\(quota) of a core each", "3 nodes", "\(size(Self.machines)) nodes", "gain"]] + rows)
    }

    private var idle: String {
        func figure(_ name: String) -> String { cell(name, "idle/idle", Self.decree) }
        return "With \(size("idle/idle")) idle shards, each of three nodes uses \(figure("idle node, % of a core")) % of a core, and up to "
            + "\(figure("memory")).\nAll shards have leaders \(figure("first start")) after the first start, "
            + "\(figure("one node killed")) after a node is killed, and \(figure("all restarted")) after all restart."
    }

    private var recovery: RecoveryFigures { RecoveryFigures(report: report) }

    private var wan: WanFigures { WanFigures(report, prefix: "wan/") }

    private var large: String {
        let commands: [(title: String, row: String)] = [
            ("`HGETALL`", "hash: HGETALL"), ("`COPY` of a hash", "hash: COPY REPLACE"), ("`RESTORE` of a hash", "hash: RESTORE"),
            ("`HDEL` of a quarter", "hash: HDEL"), ("`ZRANGE` of all", "zset: ZRANGE"),
            ("`ZREMRANGEBYSCORE` of a half", "zset: ZREMRANGEBYSCORE"), ("`ZUNIONSTORE` of two keys", "zset: ZUNIONSTORE"),
        ]
        let rows: [[String]] = commands.map { title, row in
            [title] + ["takes", "longest wait", "memory"].map { cell($0, "large/large", row) }
        }
        return Text.markdownTable([["on \(size("large/large")) elements", "takes", "others wait", "peak memory"]] + rows)
    }

    private var operations: String {
        func backup(_ name: String) -> String { cell(name, "operations/backup", Self.decree) }
        func split(_ name: String, _ phase: String = "during") -> String { cell(name, "operations/split", phase) }
        return Text.markdownTable([
            ["a shard of \(size("operations/split")) MB", "speed", "p99 of writes", "longest write"],
            ["no operation", "", split("p99", "before"), split("longest", "before")],
            ["`decree backup`", backup("a second") + "/s", backup("p99"), backup("longest")],
            ["a split in two", split("takes"), split("p99"), split("longest")],
        ])
    }

    // Looking up figures

    private func systems(_ scenario: String) -> [String] { report.findings.filter { $0.scenario == scenario }.map(\.system).distinct }

    private func size(_ scenario: String) -> String { report.findings.first { $0.scenario == scenario }?.variant ?? Self.absent }

    /// The figure called `name` from each round.
    private func figures(_ name: String, _ scenario: String, _ system: String) -> [Figure] {
        report.findings.filter { $0.scenario == scenario && $0.system == system }.figures(name)
    }

    private func cell(_ name: String, _ scenario: String, _ system: String) -> String {
        figures(name, scenario, system).summary ?? (BlockDevice.figureNames.contains(name) ? "unknown" : Self.absent)
    }

    private func bar(_ name: String, _ figures: [Figure], isHighlighted: Bool) -> BarChart.Bar? {
        // A load without a successful operation has a latency of 0, which would look best.
        let measured = figures.filter { $0.unit != .microseconds || $0.value > 0 }
        return measured.first.map { BarChart.Bar(name: name, values: measured.map(\.value), unit: $0.unit, isHighlighted: isHighlighted) }
    }

    private func panel(_ title: String, _ name: String, _ scenario: String) -> BarChart.Panel {
        BarChart.Panel(
            title: title, bars: systems(scenario).compactMap { bar($0, figures(name, scenario, $0), isHighlighted: $0 == Self.decree) })
    }

    private func shardsPanel(_ title: String, _ name: String) -> BarChart.Panel {
        let bars = [("1 shard", "writes/set"), ("8 shards", Self.eightShards), ("64 shards", "shards/set-64-shards")].compactMap {
            bar($0, figures(name, $1, Self.decree), isHighlighted: true)
        }
        return BarChart.Panel(title: title, bars: bars)
    }
}
