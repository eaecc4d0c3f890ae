import ArgumentParser
package import DecreeBench

/// Runs the other benchmarks with the options that docs/performance.md needs, and writes its figures and plots.
package struct Overview: ParsableArguments {
    /// One run of another benchmark. In the report, its name prefixes the names of its scenarios.
    package enum Part: String, CaseIterable, ExpressibleByArgument {
        case writes, slowWrites = "slow-writes", loads, latency, slowLatency = "slow-latency", shards
        case machines, idle, wan, large, operations, tables, hashes, memory, recovery, largeRecovery = "large-recovery", damage, steady

        /// The parts that make up the headline table. The run that measures them also writes the page's description of the machine.
        static let comparisons: Set<Part> = [.writes, .slowWrites, .loads, .latency, .slowLatency, .shards]

        var delaysSyncs: Bool { self == .slowWrites || self == .slowLatency }
    }

    private struct Plan {
        /// The words after `decree bench`.
        let words: [String]
        let run: (Testbed) throws -> FindingReport
    }

    @Option(help: ArgumentHelp("A checkout of Decree, whose README.md and docs get the figures and plots.", valueName: "dir"))
    var docs: String?

    @Option(parsing: .upToNextOption, help: "What is measured. The docs keep their figures of the other parts.")
    var parts: [Part] = Part.allCases

    @Option(parsing: .upToNextOption, help: "The systems, as for decree bench compare.")
    var systems: [String] = ["decree", "valkey", "kvrocks", "etcd"]

    @Option(help: "How often the comparisons are done; plots show medians and ranges.")
    var rounds: Int = 3

    // Decree writes its tables every 5 s. A shorter load would leave that cost out.
    @Option(help: "How long SET is measured. The other loads scale with it.", transform: TimeOption.seconds)
    var seconds: Double = 5

    @Option(help: "How many keys there are. Restarts, large keys and tables, idle shards, the backup and the split scale with it.")
    var keys: Int = 50_000

    @Option(help: "The first of 400 ports on 127.0.0.1.")
    var port: Int = 17_000

    package init() {}

    /// The slow parts delay each sync by 2 ms.
    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rounds >= 1 && (0.1...1000).contains(seconds), "rounds: at least 1; seconds: 0.1 to 1000")
        try require((100...5_000_000).contains(keys), "keys: 100 to 5000000")
        let missing = GeneratedDocs.parts(missingFrom: Set(parts)).map(\.rawValue)
        try require(docs == nil || missing.isEmpty, "the docs also need the parts \(missing.joined(separator: " "))")
        try require(docs == nil || systems.contains("decree"), "the docs need decree among the systems")
        // Check all options and prerequisites first, since the run takes many minutes.
        let drivers = try Systems.parse(["--systems"] + systems.distinct + ["--port=\(port)"]).drivers(on: testbed)
        guard docs == nil || drivers.count == systems.distinct.count else {
            throw BenchFailure("the docs would lose a system: install it, or name the others with --systems")
        }
        let pages = try docs.map { try GeneratedDocs(root: $0) }
        let delay = SyncDelay(nanoseconds: 2_000_000)
        if parts.contains(where: \.delaysSyncs) { _ = try DiskSupervisor(delay: delay) }
        if parts.contains(.memory) { _ = try ControlGroup(.memory(bytes: memoryMiB << 20)) }
        // Without a quota the gain is only estimated, which the docs do not show.
        if parts.contains(.machines), docs != nil { _ = try ControlGroup(.cpu(share: 1)) }
        var report = FindingReport(
            title: "Overview", subtitle: try Machine(testbed: testbed).description(drivers), sections: [],
            notes: [BlockDevice.note(for: testbed.directory)] + drivers.map { "\($0.name): \($0.guaranteeNote) \($0.recovery)" })
        let start = Clock.now()
        var measured: Set<Part> = []
        for part in parts.distinct {
            let failureCount = report.failures.count
            if let plan = try plan(part, after: report, on: testbed) {
                var partTestbed = testbed
                partTestbed.syncDelay = part.delaysSyncs ? delay : nil
                let command: String = (["decree bench"] + plan.words + (part.delaysSyncs ? ["--sync-delay", delay.argument] : []))
                    .joined(separator: " ")
                partTestbed.save = { [report] in testbed.save(report.appending($0, as: part.rawValue, command: command)) }
                testbed.say("\(Int(Clock.seconds(Clock.now() - start))) s, \(part.rawValue): \(command)")
                report = report.appending(try plan.run(partTestbed), as: part.rawValue, command: command)
            }
            // Publish no figures of a part that failed a check, but still publish those of the other parts.
            if report.failures.count == failureCount { measured.insert(part) }
            try pages?.write(OverviewFigures(report, options: self, delay: delay), measured: measured)
        }
        testbed.say("\(Int(Clock.seconds(Clock.now() - start))) s: all parts are measured")
        return report
    }

    var tableKeys: Int { keys * 40 }
    var hashKeys: Int { keys * 20 }
    var memoryKeys: Int { keys * 80 }
    /// A quarter of the size of the data. A key and its value take 272 bytes.
    var memoryMiB: Int { max(128, (memoryKeys * 272 / 4) >> 20) }
    var steadySeconds: Double { 120 * seconds }

    /// A quarter of Decree's maximum `SET` throughput. Measures that throughput now, unless the report already has it.
    private func steadyRate(after report: FindingReport, on testbed: Testbed) throws -> Int {
        let known = report.findings.filter { $0.scenario == "writes/set" && $0.system == "Decree" }
        let line = "compare --rounds \(rounds) --systems decree --workloads set --keys \(keys) --seconds \(Text.compactNumber(seconds))"
        // This run is not part of the report, and must not overwrite the saved results.
        var unsaved = testbed
        unsaved.save = { _ in }
        let findings = try known.isEmpty ? plan(line, Comparison.run).run(unsaved).findings : known
        return max(1, Int(findings.figures("throughput").map(\.value).median / 4))
    }

    private func comparison(without others: Set<String> = [], rounds: Int) -> String {
        "compare --rounds \(rounds) --systems \(systems.distinct.filter { !others.contains($0) }.joined(separator: " "))"
    }

    /// The benchmark command for `part`. Nil if none of the systems takes part in it.
    private func plan(_ part: Part, after report: FindingReport, on testbed: Testbed) throws -> Plan? {
        let compare = comparison(rounds: rounds)
        let onDisk =
            comparison(without: Set(systems).subtracting(["decree", "kvrocks"]), rounds: rounds)
            + " --seconds \(Text.compactNumber(2 * seconds))"
        let compactNumber = Text.compactNumber(seconds / 4)
        let recovering = systems.distinct.filter { $0 != "kvrocks" }
        func recovery(without other: String? = nil) -> String {
            "recovery --systems " + Systems.withFailoverVariants(recovering).filter { $0 != other }.joined(separator: " ")
        }
        let hasDecree = systems.contains("decree")
        switch part {
        case .writes, .slowWrites:
            return try plan("\(compare) --workloads set --keys \(keys) --seconds \(Text.compactNumber(seconds))", Comparison.run)
        case .loads:
            let workloads = "get get-lease get-pipelined set-pipelined script-limiter script-queue script-read"
            return try plan("\(compare) --workloads \(workloads) --keys \(keys) --seconds \(compactNumber)", Comparison.run)
        case .latency, .slowLatency:
            return try plan(
                "\(compare) --workloads set --clients 1 --keys 100 --seconds \(Text.compactNumber(seconds / 8))", Comparison.run)
        case .steady where hasDecree:
            let load = "--keys \(keys) --seconds \(Text.compactNumber(steadySeconds)) --rate \(try steadyRate(after: report, on: testbed))"
            // That rate can be more than Kvrocks sustains. Its latencies would then only measure queueing.
            return try plan("\(comparison(without: ["kvrocks"], rounds: 1)) --workloads set \(load)", Comparison.run)
        case .tables where hasDecree: return try plan("\(onDisk) --workloads large-get large-set --keys \(tableKeys)", Comparison.run)
        case .hashes where hasDecree: return try plan("\(onDisk) --workloads large-hgetall --keys \(hashKeys)", Comparison.run)
        case .memory where hasDecree:
            return try plan("\(onDisk) --workloads large-get large-set --keys \(memoryKeys) --memory \(memoryMiB)", Comparison.run)
        case .recovery where !recovering.isEmpty:
            // Election timeouts are random, so this needs several rounds. A large dataset would only add a long fill to each.
            let sizes = "--sizes \(keys / 5) --keys \(keys / 5)"
            return try plan("\(recovery()) --rounds \(rounds) --scenarios leader frozen all power \(sizes)", Recovery.run)
        case .largeRecovery where !recovering.isEmpty:
            let sizes = "--sizes \(keys * 2) --keys \(keys * 2) --missed \(keys * 2 / 5)"
            // Filling etcd takes most of the time, so it runs only with the faster of its two timer settings.
            return try plan("\(recovery(without: "etcd")) --scenarios all power follower wiped \(sizes)", Recovery.run)
        case .damage where !recovering.isEmpty: return try plan("\(recovery()) --scenarios damage --keys \(keys * 2)", Recovery.run)
        case .shards where hasDecree:
            let load = "--workloads set-8-shards set-64-shards --keys \(keys) --seconds \(Text.compactNumber(seconds))"
            return try plan("compare --rounds \(rounds) --systems decree \(load)", Comparison.run)
        case .idle where hasDecree:
            let sizes = "--sizes \(min(max(10, keys / 50), 1000)) --keys \(keys / 50) --rest \(Text.compactNumber(4 * seconds))"
            return try plan("cluster --scenarios idle \(sizes)", ClusterBenchmark.run)
        case .machines where hasDecree:
            return try plan(
                "cluster --scenarios machines --keys \(keys * 2) --seconds \(Text.compactNumber(seconds))", ClusterBenchmark.run)
        case .wan where hasDecree:
            // Few operations of the mixed load are writes, and their p99 needs several hundred samples.
            return try plan("wan --seconds \(Text.compactNumber(4 * seconds))", Wan.run)
        case .large where hasDecree:
            return try plan("cluster --scenarios large --types hash zset --sizes \(keys)", ClusterBenchmark.run)
        case .operations where hasDecree:
            let sizes = "--sizes \(max(1, keys / 1000)) --keys 100 --seconds \(compactNumber) --rest 0.1"
            return try plan("cluster --scenarios backup split \(sizes)", ClusterBenchmark.run)
        case .steady, .tables, .hashes, .memory, .recovery, .largeRecovery, .damage, .shards, .machines, .idle, .wan, .large, .operations:
            return nil
        }
    }

    private func plan<Options: ParsableArguments>(_ line: String, _ run: (Options) -> (Testbed) throws -> FindingReport) throws -> Plan {
        let words = line.split(separator: " ").map(String.init)
        return Plan(words: words, run: run(try Options.parse(words.dropFirst() + ["--port=\(port)"])))
    }
}
