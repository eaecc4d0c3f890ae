import ArgumentParser
import DecreeBench
import DecreeFuzzing
import DecreeOverview
import DecreePaxos
import DecreeProcesses
import Foundation
import Testing
import Synchronization
import DecreeRESP

private let installedPeers: [String] = [("valkey", "valkey-server"), ("kvrocks", "kvrocks")].compactMap { system, program in
    Program.path(of: program) == nil ? nil : system
}

extension ClusterTests {
    @Test(.timeLimit(.minutes(4))) func theRecoveryBenchmarkFindsNoLostWrite() throws {
        let options =
            "--systems decree --scenarios all kills wiped --sizes 1000 --keys 1000 --clients 8 --away 0.5 --missed 500 --kill-seconds 4"
        let findings = try measure(Recovery.parse(words(options)).run).findings
        #expect(findings.map(\.scenario) == ["all", "kills", "wiped"])
        for figure in findings.flatMap(\.figures) where figure.name == "lost writes" || figure.name == "wrong values" {
            #expect(figure.value == 0, "\(figure.name)")
        }
        for figure in findings.flatMap(\.figures) where ["current after", "first write", "one node", "received"].contains(figure.name) {
            #expect(figure.value > 0, "\(figure.name)")
        }
    }

    @Test(.timeLimit(.minutes(4))) func recoveryBenchmarkRunsAClusterFilesLayoutAndFailsItsLimit() async throws {
        let shards = "  low: { keys: '..m', nodes: [dc2, dc3], witnesses: [dc4] }\n  high: { keys: 'm..', nodes: [dc1] }"
        try await withCluster(try Cluster(nodeCount: 4, shards: shards, settings: "reads: lease\n")) { cluster in
            let options = "--config \(cluster.configuration) --scenarios all --sizes 200 --clients 4 --limit 1ms"
            let report = try measure(Recovery.parse(words(options)).run)
            cluster.expect(report.failures == [] && report.text.contains("has 4 nodes, and keys in 2 shards"), report.text)
            cluster.expect(report.regressions.count == 2, "both first write and every shard take over 1 ms: \(report.regressions)")
            cluster.expect(report.html.contains("Where a start's time went") && report.json.contains("catching up"), "no phases")
        }
    }

    @Test(.timeLimit(.minutes(4))) func recoveryBenchmarkOfARunningClusterAsksFirstAndLeavesOnlyOthersKeys() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            cluster.insist("SET", "a:mine", "1")
            let keyCount = cluster.insist("DBSIZE")
            // The commands only leave requests. This test carries them out, since it owns the processes.
            let isOver = Atomic(false)
            let operatorThread = Worker("operator") { [requests = cluster.directory] in
                _ = Deadline(240).wait(pollMilliseconds: 5) {
                    for node in cluster.nodes {
                        if unlink("\(requests)/start-\(node.name)") == 0 { _ = try? cluster.start(node) }
                        guard access("\(requests)/kill-\(node.name)", F_OK) == 0 else { continue }
                        cluster.kill([node])
                        unlink("\(requests)/kill-\(node.name)")
                    }
                    return isOver.load(ordering: .relaxed)
                }
            }
            defer {
                isOver.store(true, ordering: .relaxed)
                operatorThread.join()
            }
            let kill = "cd \(cluster.directory); touch kill-{node}; while [ -e kill-{node} ]; do sleep 0.01; done"
            let command =
                [DecreeExecutable.path, "bench", "recovery", "--endpoint", "\(cluster.nodes[0].client)", "--kill", kill]
                + ["--start", "touch \(cluster.directory)/start-{node}", "--directory", cluster.directory]
                + "--scenarios follower --keys 200 --clients 4 --missed 100 --away 0.1".split(separator: " ").map(String.init)
            let unasked = try Program.run(command)
            cluster.expect(unasked.ending == .exited(64) && unasked.output.contains("give --yes"), unasked.output)
            let (ending, output) = try Program.run(command + ["--yes"], seconds: 200)
            cluster.expect(ending == .exited(0) && output.contains("Decree: 0 of "), output)
            cluster.expect(cluster.insist("DBSIZE") == keyCount, "keys are left: \(cluster.insist("SCAN", "0"))")
        }
    }

    @Test(.timeLimit(.minutes(4)), arguments: ["power", "frozen", "follower --distance 20ms"])
    func recoveryBenchmarkScenariosLoseNoAcknowledgedWrites(scenario: String) throws {
        let options = "--systems decree --sizes 300 --keys 300 --clients 8 --rate 50 --away 0.1 --missed 100 --scenarios \(scenario)"
        let report = try measure(Recovery.parse(words(options)).run)
        #expect(report.failures == [])
        #expect(report.heading[0].hasPrefix("Decree: 0 of "))
        #expect(report.findings[0].figures.contains { $0.name == "acknowledged" && $0.value > 300 })
        #expect(report.text.contains("timeout \(DecreePaxos.Settings().electionTimeout.nanoseconds / 1_000_000) ms"))
        #expect(report.text.contains(", 300 keys: "))
        #expect(report.html.contains("Operations per second"))
    }

    @Test(.timeLimit(.minutes(4)), .enabled(if: installedPeers.contains("valkey"), "no Valkey"))
    func clientsFollowSentinelToTheNewPrimary() throws {
        let options = "--systems valkey-sentinel --scenarios frozen --keys 100 --clients 4 --rate 50"
        let report = try measure(Recovery.parse(words(options, ports: 323)).run)
        #expect(report.failures == [], "\(report.heading)")
        #expect(report.findings[0].errors["FAILOVER"] != nil)
    }

    @Test(
        .timeLimit(.minutes(5)),
        arguments: Soak.sample(
            [
                ("clients values shards keys", 2, "p99"), ("loops", 2, "in a second of CPU"), ("idle", 10, "all restarted"),
                ("overwrites", 900, "ledgers"), ("reader", 1, "tables"), ("backup", 1, "backup"), ("split", 1, "p99"), ("grow", 1, "p99"),
                ("datacenter", 4, "after the loss"), ("large", 40, "longest wait"),
            ], oneIn: 4))
    func eachClusterBenchmarkScenarioReportsFiguresAndLosesNothing(scenarios: String, size: Int, figure: String) throws {
        let options = "--scenarios \(scenarios) --sizes \(size) --seconds 0.3 --rest 0.1 --keys 40 --rate 20 --kills 1"
        let findings = try measure(ClusterBenchmark.parse(words(options)).run).findings
        for scenario in scenarios.split(separator: " ") {
            let figures = findings.filter { $0.scenario == scenario }.flatMap(\.figures)
            #expect(figures.contains { $0.name == figure && $0.value > 0 }, "\(scenario): \(figures)")
            // The other bounds depend on the machine's speed.
            #expect(figures.filter { $0.unit == .count && !$0.isAllowed }.isEmpty)
        }
    }

    @Test(.timeLimit(.minutes(2))) func recoveryBenchmarkFailsFastIfServerRequiresPassword() throws {
        let server = "DECREE_PASSWORD=correct-horse '\(DecreeExecutable.path)' serve --data {dir} --port {port}"
        let failure = #expect(throws: BenchFailure.self) {
            try measure(Recovery.parse(words("--scenarios all") + ["--server", server]).run)
        }
        #expect(failure?.description.contains("sends no password") == true)
        #expect(failure?.description.contains("waited") == false)
    }

    @Test(.timeLimit(.minutes(3))) func speedupIsEstimatedFromCPUTimeWhenNoQuotaIsSet() throws {
        let options = "--scenarios machines --sizes 6 --seconds 0.3 --keys 40 --quota 0"
        let findings = try measure(ClusterBenchmark.parse(words(options)).run).findings
        try #require(findings.count == 8)
        for (three, six) in stride(from: 0, to: 8, by: 2).map({ (findings[$0], findings[$0 + 1]) }) {
            // The kernel counts CPU time in ticks, and a starved node may get none.
            let gain: Double? = six.figures[0].value > 0 ? three.figures[0].value / six.figures[0].value : nil
            #expect(six.figures.first { $0.name == "estimated gain" }?.value == gain)
        }
    }

    /// If programs were not found, the tests that need them would be skipped without notice.
    @Test func programLookUpFindsOnlyInstalledExecutables() {
        #expect(Program.path(of: "sh")?.hasSuffix("/bin/sh") == true)
        #expect(Program.path(of: "/bin/sh") == "/bin/sh")
        #expect(Program.path(of: "no such program") == nil)
    }

    @Test(.timeLimit(.minutes(2))) func comparisonBenchmarkReportsEachWorkload() throws {
        let findings = try measure(Comparison.parse(words("--systems decree --clients 2 --seconds 0.3 --keys 100")).run).findings
        #expect(findings.map(\.scenario) == ["set", "get"])
        #expect(findings.allSatisfy { $0.figures.contains { $0.name == "memory" && $0.value > 0 } })
    }

    @Test(.timeLimit(.minutes(2))) func fixedRateComparisonCountsUnsentRequests() throws {
        let options = "--systems decree --workloads set --clients 1 --seconds 0.3 --keys 100 --rate 5000000"
        let figures = try measure(Comparison.parse(words(options)).run).findings.flatMap(\.figures)
        #expect(figures.contains { $0.name == "never sent" && $0.value > 0 })
        #expect(figures.contains { $0.name == "p99.9" })
    }

    @Test(.timeLimit(.minutes(4)), arguments: ["decree"] + installedPeers)
    func benchmarkWorkloadsGetNoUnexpectedReplies(system: String) throws {
        let options: String = "--systems \(system) --workloads all --clients 2 --seconds 0.2 --keys 30"
        let findings: [Finding] = try measure(Comparison.parse(words(options, ports: 323)).run).findings
        #expect(findings.map(\.scenario).sorted() == (try DecreeBench.Workload.named(["all"]).map(\.name).sorted()))
        // Other errors, such as timeouts, depend on the machine's speed.
        for finding in findings { #expect(finding.errors["WRONGREPLY"] == nil && finding.errors["ERR"] == nil, "\(finding.scenario)") }
    }

    @Test(.timeLimit(.minutes(4)), .enabled(if: !installedPeers.isEmpty, "neither Valkey nor Kvrocks"), arguments: installedPeers)
    func valkeyAndKvrocksLoseNoWriteInPrimaryRestartBenchmark(system: String) throws {
        let options: String = "--systems \(system) --scenarios leader --clients 4 --rate 50"
        let report: FindingReport = try measure(Recovery.parse(words(options, ports: 323)).run)
        #expect(report.findings.flatMap(\.figures).contains { $0.name == "lost writes" })
        #expect(report.failures.isEmpty)
        #expect(report.notes.contains { $0.contains("no failover") })
    }

    @Test(.timeLimit(.minutes(2)), .enabled(if: Program.path(of: "etcd") != nil, "no etcd"))
    func comparisonSkipsWorkloadsThatEtcdCannotRun() throws {
        let options: String = "--systems etcd --workloads get get-pipelined hgetall --clients 2 --seconds 0.2 --keys 30"
        let report: FindingReport = try measure(Comparison.parse(words(options, ports: 113)).run)
        #expect(report.findings.map(\.scenario) == ["get"])
        #expect(report.notes.contains { $0.hasSuffix("can't run get-pipelined, hgetall.") })
    }

    /// Takes five minutes, and needs root. `BenchTests` can't check that the parts still name their figures as the docs expect. With a
    /// tenth of a core, an unoptimized node times out on every pipeline of the part `machines`.
    @Test(.timeLimit(.minutes(10)), .enabled(if: DecreeExecutable.isOptimized, "needs the optimized program: see make test-long"))
    func overviewFillsEveryTableAndChartInDocs() throws {
        let root: String = try emptyDocs()
        defer { try? FileManager.default.removeItem(atPath: root) }
        let options: [String] = words("--systems decree --rounds 1 --seconds 1 --keys 200") + ["--docs", root]
        #expect(try measure(Overview.parse(options).run).failures.isEmpty)
        for page in Set(GeneratedDocs.Block.allCases.map(\.page)) {
            let text = try String(contentsOfFile: "\(root)/\(page)", encoding: .utf8)
            #expect(text.contains("| --- |") && !text.contains("–"), "\(text)")
        }
        let bars: [Int] = try GeneratedDocs.Chart.allCases.map { chart in
            try String(contentsOfFile: "\(root)/\(chart.path)", encoding: .utf8).ranges(of: "height=\"16.0\"").count
        }
        #expect(bars == [6, 2, 6, 4, 4, 12])
    }

    @Test(.timeLimit(.minutes(3))) func overviewKeepsFinishedResultsWhenLaterBenchmarkFails() throws {
        let root: String = try emptyDocs()
        defer { try? FileManager.default.removeItem(atPath: root) }
        let program: String = root + "/decree"
        try FileManager.default.createSymbolicLink(atPath: program, withDestinationPath: DecreeExecutable.path)
        var saved: [String] = []
        let testbed = Testbed(
            program: program, directory: root, say: { if $0.contains("idle: decree bench") { unlink(program) } },
            save: { saved = $0.findings.map(\.scenario) })
        let overview = try Overview.parse(words("--systems decree --parts large idle --keys 100") + ["--docs", root])
        #expect(throws: (any Error).self) { try overview.run(on: testbed) }
        let page = try String(contentsOfFile: "\(root)/docs/performance.md", encoding: .utf8)
        #expect(page.contains("| on 100 elements |"))
        #expect(!page.contains("idle shards"))
        #expect(Set(saved) == ["large/large"])
    }

    @Test(.timeLimit(.minutes(2))) func wanWriteLatencyIsAtLeastShortestRoundTrip() throws {
        let report = try measure(Wan.parse(words("--rtt 4 6 8 --seconds 1 --mix 50 --mix-rate 50 --keys 100")).run)
        let writes = report.findings.filter { $0.scenario == "write" }
        let medians: [Double] = writes.flatMap(\.figures).filter { $0.name == "p50" }.map(\.value)
        // Whichever node leads, a write needs the shortest round trip. A load without a success has a median of 0.
        let measured: [Double] = medians.filter { $0 > 0 }
        #expect(medians.count == 6)
        #expect((measured.min() ?? 0) >= 4000)
        let mixed = report.findings.filter { $0.scenario == "mixed-write" }
        #expect(mixed.count == 9 && mixed.flatMap(\.figures).allSatisfy { $0.name != "p50" || $0.value >= 4000 })
        #expect(report.findings.flatMap(\.figures).contains { $0.name == "sent to the leader" && $0.value > 0 })
        #expect(report.html.contains("<svg"))
    }

    @Test(.timeLimit(.minutes(2))) func benchmarkFailsIfItsPortIsInUse() async throws {
        try await withCluster { cluster in
            let node = cluster.nodes[0]
            try cluster.start(node)
            cluster.expect(Deadline(30).wait { cluster.status(node) != nil }, "it does not answer:\n\(cluster.lastLines(node))")
            let complaint = failure(of: DecreeExecutable.path, port: Int(node.client.port))
            cluster.expect(complaint?.contains("\(node.client), for Decree, is in use") ?? false, "it says \(complaint ?? "nothing")")
        }
    }

    @Test(.timeLimit(.minutes(2))) func benchmarkReportsThatServerExited() throws {
        let complaint = failure(of: "/bin/false", port: Int(FreePorts.pick(23)[0]))
        #expect(complaint?.contains("of Decree has ended") == true, "it says \(complaint ?? "nothing")")
    }

    @Test(.timeLimit(.minutes(2))) func benchmarkRefusesNamedPipeAsReportFile() throws {
        let pipe = NSTemporaryDirectory() + "decree-pipe-\(UUID().uuidString)"
        try #require(mkfifo(pipe, 0o600) == 0)
        defer { for suffix in ["", ".log"] { unlink(pipe + suffix) } }
        let endpoint = "127.0.0.1:\(FreePorts.pick(1)[0])"
        let benchmark = try ChildProcess(
            [DecreeExecutable.path, "bench", "--endpoint", endpoint, "--json", pipe], standardError: pipe + ".log")
        defer { benchmark.killAndWait() }
        #expect(benchmark.wait(seconds: 60) == .exited(64))
        #expect(try String(contentsOfFile: pipe + ".log", encoding: .utf8).contains("is not a regular file"))
    }

    @Test(.timeLimit(.minutes(2))) func interruptedBenchmarkRemovesItsDataFiles() throws {
        let directory = NSTemporaryDirectory() + "decree-interrupted-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: "\(directory)/data", withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let benchmark = try ChildProcess(
            [
                DecreeExecutable.path, "bench", "recovery", "--systems", "decree", "--scenarios", "kills", "--kill-seconds", "60",
                "--directory", "\(directory)/data", "--port", "\(FreePorts.pick(23)[0])",
            ], standardError: "\(directory)/log")
        defer { benchmark.killAndWait() }
        func files() -> [String] { FileManager.default.enumerator(atPath: "\(directory)/data")?.compactMap { $0 as? String } ?? [] }
        #expect(Deadline(60).wait { files().contains { $0.hasSuffix("ledger.sqlite") } }, "no server has begun")
        benchmark.signal(SIGINT)
        #expect(benchmark.wait(seconds: 30) == .signaled(SIGINT))
        #expect(files().isEmpty)
    }

    /// Each benchmark is interrupted once it prints `line`, which comes before most of its work.
    @Test(
        .timeLimit(.minutes(2)),
        arguments: [
            ("compare --systems decree --mixes set --clients 1 --seconds 0.3 --keys 40 --rounds 1000", "set, Decree: throughput"),
            ("recovery --systems decree --scenarios all --sizes 100 --clients 4 --rounds 1000", "acknowledged writes lost"),
        ])
    func interruptedBenchmarkSavesItsFigures(options: String, line: String) throws {
        let json: String = try interrupt(words(options), after: line)
        #expect(json.contains(#""round" : 1"#))
        #expect(json.contains("was interrupted"))
    }

    @Test(.timeLimit(.minutes(2))) func interruptedLoadReportsItsMeasurements() async throws {
        try await withCluster { cluster in
            try cluster.startServing()
            let options: [String] = ["run", "--endpoint", "\(cluster.nodes[0].client)", "--warm-up", "0", "--seconds", "1000"]
            let json: String = try interrupt(options, after: "p50")
            cluster.expect(json.contains(#""timeline""#), "the report is: \(json)")
        }
    }

    /// Runs a benchmark, interrupts it once it prints `line`, and returns its JSON report.
    private func interrupt(_ options: [String], after line: String) throws -> String {
        let directory = NSTemporaryDirectory() + "decree-interrupted-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        func text(_ name: String) -> String { (try? String(contentsOfFile: "\(directory)/\(name)", encoding: .utf8)) ?? "" }
        let files: [String] = ["--json", "\(directory)/json"] + (options[0] == "run" ? [] : ["--directory", directory])
        let benchmark = try ChildProcess([DecreeExecutable.path, "bench"] + options + files, standardError: "\(directory)/log")
        defer { benchmark.killAndWait() }
        #expect(Deadline(90).wait { text("log").contains(line) }, "\(text("log"))")
        benchmark.signal(SIGINT)
        #expect(benchmark.wait(seconds: 30) == .signaled(SIGINT))
        return text("json")
    }

    /// Returns a new checkout whose pages have nothing but the markers.
    private func emptyDocs() throws -> String {
        let root: String = NSTemporaryDirectory() + "decree-docs-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: "\(root)/docs/plots", withIntermediateDirectories: true)
        for (page, blocks) in Dictionary(grouping: GeneratedDocs.Block.allCases, by: \.page) {
            let markers: String = blocks.map { "<!-- measured: \($0.rawValue) -->\n<!-- end -->\n" }.joined()
            try markers.write(toFile: "\(root)/\(page)", atomically: true, encoding: .utf8)
        }
        return root
    }

    private func words(_ options: String, ports: Int = 40) -> [String] {
        options.split(separator: " ").map(String.init) + ["--port", "\(FreePorts.pick(ports)[0])"]
    }

    private func measure(_ benchmark: (Testbed) throws -> FindingReport, program: String = DecreeExecutable.path) throws -> FindingReport {
        let directory = NSTemporaryDirectory() + "decree-bench-\(UUID().uuidString)"
        defer { try? FileManager.default.removeItem(atPath: directory) }
        return try benchmark(Testbed(program: program, directory: directory, say: { _ in }))
    }

    private func failure(of program: String, port: Int) -> String? {
        do {
            _ = try measure(Recovery.parse(["--systems", "decree", "--scenarios", "leader", "--port", "\(port)"]).run, program: program)
            return nil
        } catch {
            return "\(error)"
        }
    }
}
