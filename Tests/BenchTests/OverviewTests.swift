import ArgumentParser
import DecreeBench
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
    func repository() throws {
        let checkout = URL(fileURLWithPath: #filePath).resolvingSymlinksInPath().appendingPathComponent("../../..").standardized
        for page in Set(GeneratedDocs.Block.allCases.map(\.page)) {
            try write(String(contentsOf: checkout.appendingPathComponent(page), encoding: .utf8), to: page)
        }
        try publish("writes", "set", [("Decree", Figure("p99", 123_456, .microseconds))])
        #expect(try read("docs/performance.md").contains("| Decree | 123 ms |"))
    }

    @Test("A page keeps its own text, and gets ratios of medians however often it is written")
    func page() throws {
        let rates: [(String, Double)] = [("Decree", 100), ("Decree", 900), ("Decree", 300), ("Valkey", 200), ("etcd", 0)]
        for _ in 0..<2 { try publish("writes", "set", rates.map { ($0, Figure("throughput", $1, .perSecond)) }) }
        let expected: String = """
            before
            <!-- measured: headline -->

            | Decree's throughput relative to | Valkey | etcd |
            | --- | ---: | ---: |
            | `SET` | 1.5 × | – |
            | `SET`, 3 ms more for each sync | – | – |
            | `GET` | – | – |
            | a rate limiter in Lua | – | – |
            | `GET`, pipelines of 16 | – | – |
            | `SET`, pipelines of 16 | – | – |
            | a job queue in Lua | – | – |
            | a script that reads one key | – | – |
            | `SET`, in eight shards | – | – |

            <!-- end -->
            after

            """
        #expect(try read("README.md") == expected)
    }

    @Test("A part by itself rewrites only its own block, which names its errors")
    func onePart() throws {
        let figures = [("Decree", Figure("p99", 2000, .microseconds))]
        try publish("memory", "large-get", figures, errors: ["BUSY": 7], parts: [.memory])
        let pages = try read("README.md") + read("docs/performance.md")
        #expect(pages.ranges(of: "stale").count == GeneratedDocs.Block.allCases.count - 1)
        #expect(pages.contains("4,000,000 keys, in 259 MiB of memory | Decree | – | 2.00 ms |") && pages.contains("BUSY 7"))
        #expect(try FileManager.default.contentsOfDirectory(atPath: "\(root)/docs/plots") == [])
    }

    @Test("A table has the device's I/Os, and says which are unknown")
    func deviceCosts() throws {
        let figures = [("Decree", Figure("disk writes per operation", 0.025, .average))]
        try publish("memory", "large-get", figures, parts: [.memory])
        #expect(try read("docs/performance.md").contains("| Decree | – | – | – | unknown | unknown | 0.025 | unknown | – |"))
    }

    @Test("A plot escapes names, and its bars are as long as their medians")
    func plot() throws {
        let outages: [(String, Double)] = [("Decree", 0.1), ("Decree", 0.5), ("Decree", 0.9), ("<A & B>", 2)]
        try publish("recovery", "leader", outages.map { ($0, Figure("outage", $1, .seconds)) })
        let svg: String = try read("docs/plots/recovery.svg")
        #expect(svg.contains(">500 ms</text>") && svg.contains(">&lt;A &amp; B&gt;</text>") && !svg.contains("nan"))
        let widths: [Double] = svg.matches(of: /width="([\d.]+)" height="16.0"/).compactMap { Double($0.1) }
        try #require(widths.count == 2)
        #expect(abs(widths[1] / widths[0] - 4) < 0.01)
    }

    @Test("One round has no median, and Decree is held against etcd with the same timers")
    func oneRound() throws {
        let outages = [("Decree", 0.1), ("etcd", 1), ("etcd, Decree's timers", 0.4)]
        try publish("recovery", "leader", outages.map { ($0, Figure("outage", $1, .seconds)) })
        #expect(try !read("docs/plots/recovery.svg").contains("median"))
        #expect(try read("docs/performance.md").contains("| Leader killed | 0.25 |"))
    }

    @Test("A load without a success has no latency")
    func noLatency() throws {
        try publish("latency", "set", [("Decree", Figure("p50", 500, .microseconds)), ("Valkey", Figure("p50", 0, .microseconds))])
        let svg: String = try read("docs/plots/latency.svg")
        #expect(svg.contains("Decree") && !svg.contains("Valkey"))
    }

    @Test("Lost writes of all rounds are added up")
    func lostWrites() throws {
        try publish("recovery", "leader", [0, 1, 0].map { ("Decree", Figure("lost writes", $0, .count)) })
        #expect(try read("docs/performance.md").contains("| Decree | – | 1 |"))
    }

    @Test("The page adds up the errors of all rounds, except those that kills cause", arguments: [("writes", true), ("recovery", false)])
    func errors(part: String, isNamed: Bool) throws {
        try publish(part, "set", [1, 2].map { ("Decree", Figure("p50", $0, .microseconds)) }, errors: ["BUSY": 7])
        #expect(try read("docs/performance.md").contains("failed: Decree in `\(part)/set` (BUSY 14).") == isNamed)
    }

    @Test(
        "Broken markers are refused before anything is measured",
        arguments: [
            "", "<!-- measured: headline -->\n", "<!-- measured: headline -->\n<!-- measured: other -->\n<!-- end -->\n",
            String(repeating: "<!-- measured: headline -->\n<!-- end -->\n", count: 2),
        ])
    func markers(text: String) throws {
        try write(text, to: "README.md")
        #expect(refusal("--systems decree --docs \(root)")?.contains("README.md needs one line") == true)
    }

    @Test(
        "Wrong options are refused",
        arguments: [
            ("--parts tables --docs .", "parts hashes"), ("--systems etcd --docs .", "need decree"), ("--systems other", "is no system"),
            ("--rounds 0", "rounds"), ("--seconds nan", "seconds"), ("--keys 5", "keys"), ("--systems decree --docs /absent", "checkout"),
        ])
    func options(line: String, complaint: String) { #expect(refusal(line)?.contains(complaint) == true) }

    private func refusal(_ options: String) -> String? {
        let testbed = Testbed(program: "/bin/false", directory: root, say: { _ in })
        let words: [String] = options.split(separator: " ").map(String.init)
        return #expect(throws: BenchFailure.self) { try Overview.parse(words).run(on: testbed) }?.description
    }

    /// Each figure is one round of a system.
    private func publish(
        _ part: String, _ scenario: String, _ figures: [(String, Figure)], errors: [String: Int] = [:],
        parts: [Overview.Part] = Overview.Part.allCases
    ) throws {
        var measured = FindingReport(title: "t", subtitle: "s", sections: [])
        for (system, figure) in figures { measured.add(Measurement([figure], errors: errors), scenario, system) }
        let report = FindingReport(title: "t", subtitle: "s", sections: []).appending(measured, as: part, command: "c")
        let delay: SyncDelay = try #require(try SyncDelay(microseconds: 3000))
        let overview = OverviewFigures(report, options: try Overview.parse([]), delay: delay)
        try GeneratedDocs(root: root).write(overview, measured: Set(parts))
    }

    private func read(_ path: String) throws -> String { try String(contentsOfFile: "\(root)/\(path)", encoding: .utf8) }
    private func write(_ text: String, to path: String) throws {
        try text.write(toFile: "\(root)/\(path)", atomically: true, encoding: .utf8)
    }
}
