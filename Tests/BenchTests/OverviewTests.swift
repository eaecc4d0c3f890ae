import ArgumentParser
import DecreeBench
import DecreeOverview
import Foundation
import Testing

@Suite("The figures of the docs")
final class OverviewTests {
    private let root: String = NSTemporaryDirectory() + "decree-docs-\(UUID().uuidString)"

    init() throws {
        try FileManager.default.createDirectory(atPath: "\(root)/docs/plots", withIntermediateDirectories: true)
        for (page, blocks) in Dictionary(grouping: GeneratedDocs.Block.allCases, by: \.page) {
            try write(blocks.map { "before\n<!-- measured: \($0.rawValue) -->\nstale\n<!-- end -->\nafter\n" }.joined(), to: page)
        }
    }

    deinit {
        try? FileManager.default.removeItem(atPath: root)
    }

    @Test("The repository's pages have a place for each block")
    func repositoryPagesHaveMarkersForEachBlock() throws {
        let checkout = URL(fileURLWithPath: #filePath).resolvingSymlinksInPath().appendingPathComponent("../../..").standardized
        for page in Set(GeneratedDocs.Block.allCases.map(\.page)) {
            try write(String(contentsOf: checkout.appendingPathComponent(page), encoding: .utf8), to: page)
        }
        try publish("writes", "set", [("Decree", Figure("p99", 123_456, .microseconds))])
        #expect(try read("docs/performance.md").contains("| Decree | 123 ms |"))
    }

    @Test("A page keeps its own text, and gets ratios of medians however often it is written")
    func publishingInsertsMedianRatiosAndKeepsSurroundingText() throws {
        let rates: [(String, Double)] = [("Decree", 100), ("Decree", 900), ("Decree", 300), ("Valkey", 200), ("etcd", 0)]
        for _ in 0..<2 { try publish("writes", "set", rates.map { ($0, Figure("throughput", $1, .perSecond)) }) }
        let expected: String = """
            before
            <!-- measured: headline -->

            |  | Decree | relative to Valkey | relative to etcd |
            | --- | ---: | ---: | ---: |
            | `SET` | 300/s | 1.5 × | – |
            | `SET`, 3 ms more for each sync | – | – | – |
            | `GET` | – | – | – |
            | `GET`, with `reads: lease` | – | – | – |
            | a rate limiter in Lua | – | – | – |
            | `GET`, pipelines of 16 | – | – | – |
            | `SET`, pipelines of 16 | – | – | – |
            | a job queue in Lua | – | – | – |
            | a script that reads one key | – | – | – |
            | `SET`, in eight shards | – | – | – |

            <!-- end -->
            after

            """
        #expect(try read("README.md").hasPrefix(expected))
    }

    @Test("The headline, the table and the plot have the same rate for eight shards")
    func readmeDocsAndPlotShowTheSameEightShardThroughput() throws {
        var report = FindingReport(title: "t", subtitle: "s", sections: [])
        report.add(Measurement([Figure("throughput", 400, .perSecond)]), "writes/set", "Valkey")
        report.add(Measurement([Figure("throughput", 100, .perSecond)]), "shards/set-8-shards", "Decree")
        try publish(report)
        #expect(try read("README.md").contains("eight shards | 100/s | 0.25 × |"))
        #expect(try read("docs/performance.md").contains("eight shards | 100/s | 400/s |"))
        #expect(try read("docs/plots/shards.svg").contains("8 shards 100/s"))
    }

    @Test("The README has the range of the gains of more machines")
    func readmeShowsMinAndMaxScaleOutSpeedup() throws {
        try publish("machines", "machines", [4.46, 3.2, 3.8].map { ("set", Figure("gain", $0, .ratio)) })
        #expect(try read("README.md").contains("[3.2 to 4.5 times"))
    }

    @Test("A whole run names its machine once, and a part by itself names its own")
    func publishedResultsNameTheMachineOncePerRun() throws {
        try publish(FindingReport(title: "t", subtitle: "one machine", sections: []))
        #expect(try read("docs/performance.md").ranges(of: "one machine").count == 1)
        #expect(try !read("docs/performance.md").contains("another run"))
        try publish(FindingReport(title: "t", subtitle: "a second machine", sections: []), parts: [.wan])
        #expect(try read("docs/performance.md").ranges(of: "a second machine").count == 1)
    }

    @Test("An unfinished run says which figures are not its own")
    func partialRunMarksFiguresKeptFromEarlierRun() throws {
        try publish(.empty, parts: Overview.Part.allCases.filter { $0 != .steady })
        #expect(try read("docs/performance.md").contains("from another run: `steady`."))
    }

    @Test("Restarts are shown at each size, also where etcd is quicker")
    func restartTimesAreShownForEachSize() throws {
        var report = FindingReport(title: "t", subtitle: "s", sections: [])
        for (part, size, etcd) in [("recovery", 10, 0.2), ("large-recovery", 100, 0.8)] {
            for (system, seconds) in [("Decree", 0.4), ("etcd, Decree's timers", etcd)] {
                report.add(Measurement([Figure("first write", seconds, .seconds)]), "\(part)/power", system, size: size)
            }
        }
        try publish(report)
        #expect(try read("docs/performance.md").contains("| Power cut | 2.00 |\n| Power cut | 0.50 |"))
        #expect(try read("docs/plots/restart.svg").ranges(of: #"height="16.0""#).count == 4)
    }

    @Test("A plot fits a phone, however long its names are")
    func plotWidthIsFixedDespiteLongNames() throws {
        try publish("recovery", "leader", [(String(repeating: "name ", count: 12), Figure("outage", 1, .seconds))])
        #expect(try read("docs/plots/recovery.svg").contains(#"viewBox="0 0 400 "#))
    }

    @Test("A part by itself rewrites only its own block, which names its errors")
    func runOfOneBenchmarkRewritesOnlyItsDocsBlock() throws {
        let figures = [("Decree", Figure("p99", 2000, .microseconds))]
        try publish("memory", "large-get", figures, errors: ["BUSY": 7], parts: [.memory])
        let pages = try read("README.md") + read("docs/performance.md")
        #expect(pages.ranges(of: "stale").count == GeneratedDocs.Block.allCases.count - 1)
        #expect(pages.contains("4,000,000 keys, in 259 MiB of memory | Decree | – | 2.00 ms |") && pages.contains("BUSY 7"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: "\(root)/docs/plots") == [])
    }

    @Test("A table has the device's I/Os, and says which are unknown")
    func tableShowsDeviceIOsAndMarksUnknownOnes() throws {
        let figures = [("Decree", Figure("disk writes per operation", 0.025, .average))]
        try publish("memory", "large-get", figures, parts: [.memory])
        #expect(try read("docs/performance.md").contains("| Decree | – | – | – | unknown | unknown | 0.025 | unknown |\n"))
    }

    @Test("A plot escapes names, and its bars are as long as their medians")
    func plotEscapesNamesAndScalesBarsByMedian() throws {
        let outages: [(String, Double)] = [("Decree", 0.1), ("Decree", 0.5), ("Decree", 0.9), ("<A & B>", 2)]
        try publish("recovery", "leader", outages.map { ($0, Figure("outage", $1, .seconds)) })
        let svg: String = try read("docs/plots/recovery.svg")
        #expect(svg.contains(">500 ms</text>") && svg.contains(">&lt;A &amp; B&gt;</text>") && !svg.contains("nan"))
        let widths: [Double] = svg.matches(of: /width="([\d.]+)" height="16.0"/).compactMap { Double($0.1) }
        try #require(widths.count == 2)
        #expect(abs(widths[1] / widths[0] - 4) < 0.01)
    }

    @Test("One round has no median, and Decree is held against etcd with the same timers")
    func singleRoundShowsNoMedianAndComparesToEtcdWithSameTimers() throws {
        let outages = [("Decree", 0.1), ("etcd", 1), ("etcd, Decree's timers", 0.4)]
        try publish("recovery", "leader", outages.map { ($0, Figure("outage", $1, .seconds)) })
        #expect(try !read("docs/plots/recovery.svg").contains("median"))
        #expect(try read("docs/performance.md").contains("| Leader killed | 0.25 |"))
    }

    @Test("A load without a success has no latency")
    func latencyPlotOmitsSystemWithNoSuccessfulRequest() throws {
        try publish("latency", "set", [("Decree", Figure("p50", 500, .microseconds)), ("Valkey", Figure("p50", 0, .microseconds))])
        let svg: String = try read("docs/plots/latency.svg")
        #expect(svg.contains("Decree") && !svg.contains("Valkey"))
    }

    @Test("Lost writes of all rounds are added up")
    func lostWritesAreSummedOverRounds() throws {
        try publish("recovery", "leader", [0, 1, 0].map { ("Decree", Figure("lost writes", $0, .count)) })
        #expect(try read("docs/performance.md").contains("Decree: 1 of –"))
    }

    @Test("The page adds up the errors of all rounds, except those that kills cause", arguments: [("writes", true), ("recovery", false)])
    func errorsAreSummedOverRoundsExceptInRecovery(part: String, isNamed: Bool) throws {
        try publish(part, "set", [1, 2].map { ("Decree", Figure("p50", $0, .microseconds)) }, errors: ["BUSY": 7])
        #expect(try read("docs/performance.md").contains("failed: Decree in `\(part)/set` (BUSY 14).") == isNamed)
    }

    @Test(
        "Broken markers are refused before anything is measured",
        arguments: [
            "", "<!-- measured: headline -->\n", "<!-- measured: headline -->\n<!-- measured: other -->\n<!-- end -->\n",
            String(repeating: "<!-- measured: headline -->\n<!-- end -->\n", count: 2),
        ])
    func brokenMarkersAreRefusedBeforeMeasuring(text: String) throws {
        try write(text, to: "README.md")
        #expect(refusal("--systems decree --docs \(root)")?.contains("README.md needs one line") == true)
    }

    @Test(
        "Wrong options are refused",
        arguments: [
            ("--parts tables --docs .", "parts hashes"), ("--systems etcd --docs .", "need decree"), ("--systems other", "is no system"),
            ("--rounds 0", "rounds"), ("--seconds 0", "seconds"), ("--keys 5", "keys"), ("--systems decree --docs /absent", "checkout"),
        ])
    func invalidOverviewOptionsAreRefused(line: String, complaint: String) { #expect(refusal(line)?.contains(complaint) == true) }

    private func refusal(_ options: String) -> String? {
        let testbed = Testbed(program: "/bin/false", directory: root, say: { _ in })
        let words: [String] = options.split(separator: " ").map(String.init)
        return #expect(throws: BenchFailure.self) { try Overview.parse(words).run(on: testbed) }?.description
    }

    /// Publishes a report in which each figure is one round of a system.
    private func publish(
        _ part: String, _ scenario: String, _ figures: [(String, Figure)], errors: [String: Int] = [:],
        parts: [Overview.Part] = Overview.Part.allCases
    ) throws {
        var measured = FindingReport(title: "t", subtitle: "s", sections: [])
        for (system, figure) in figures { measured.add(Measurement([figure], errors: errors), scenario, system) }
        try publish(FindingReport(title: "t", subtitle: "s", sections: []).appending(measured, as: part, command: "c"), parts: parts)
    }

    private func publish(_ report: FindingReport, parts: [Overview.Part] = Overview.Part.allCases) throws {
        let delay: SyncDelay = try #require(try SyncDelay(microseconds: 3000))
        let overview = OverviewFigures(report, options: try Overview.parse(["--parts"] + parts.map(\.rawValue)), delay: delay)
        try GeneratedDocs(root: root).write(overview, measured: Set(parts))
    }

    private func read(_ path: String) throws -> String { try String(contentsOfFile: "\(root)/\(path)", encoding: .utf8) }
    private func write(_ text: String, to path: String) throws {
        try text.write(toFile: "\(root)/\(path)", atomically: true, encoding: .utf8)
    }
}
