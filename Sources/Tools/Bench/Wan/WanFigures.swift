/// The figures of the mixed load of `decree bench wan`, as a plot and as Markdown.
package struct WanFigures {
    private let findings: [Finding]
    private let prefix: String

    private static let kinds: [Wan.Kind] = [.read, .write]
    static let forwardedFigureName: String = "sent to the leader"

    /// `prefix` precedes the scenarios' names in a report that combines several benchmarks.
    package init(_ report: FindingReport, prefix: String = "") {
        findings = report.findings
        self.prefix = prefix
    }

    static func scenario(_ kind: Wan.Kind) -> String { "mixed-\(kind)" }

    package var chart: BarChart {
        BarChart(
            "What clients wait in each datacenter, while dc1 leads (less is better)",
            Self.kinds.flatMap { kind in Wan.Reads.allCases.map { panel(kind, $0) } },
            legend: "Bars and figures are medians, and lines end at p99. A red tick marks the least that the distances allow.",
            sharesScale: true)
    }

    /// A table of the p99 latencies. The medians are in the plot.
    package var markdown: String {
        let lines: [[String]] = Wan.Reads.allCases.flatMap { reads in
            zip(rows(.read, reads), rows(.write, reads)).map { read, write -> [String] in
                [read.system, "`\(reads)`", cell("p99", read), cell("p99", write)]
            }
        }
        return Text.markdownTable([["clients in", "`reads`", "p99 of reads", "p99 of writes"]] + lines)
    }

    /// The findings for one kind of operation, one per datacenter.
    private func rows(_ kind: Wan.Kind, _ reads: Wan.Reads) -> [Finding] {
        findings.filter { $0.scenario == prefix + Self.scenario(kind) && $0.variant == "\(reads)" }
    }

    private func panel(_ kind: Wan.Kind, _ reads: Wan.Reads) -> BarChart.Panel {
        let bars: [BarChart.Bar] = rows(kind, reads).enumerated().compactMap { index, row in
            value("p50", row).map {
                BarChart.Bar(
                    name: "dc\(index + 1)", values: [$0], unit: .microseconds, isHighlighted: reads == .quorum, tail: value("p99", row),
                    bound: value("bound", row))
            }
        }
        return BarChart.Panel(
            title: "\(kind == .read ? "GET" : "SET") \(reads == .quorum ? "by default" : "with reads: \(reads)")", bars: bars)
    }

    private func value(_ name: String, _ row: Finding) -> Double? { row.figures.first { $0.name == name }?.value }
    private func cell(_ name: String, _ row: Finding) -> String { row.figures.filter { $0.name == name }.summary ?? "–" }
}
