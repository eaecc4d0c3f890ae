/// Collects a benchmark's results for several systems and rounds, and formats them as tables of medians, as JSON, and as HTML with plots.
package struct FindingReport: Encodable {
    package struct Section: Sendable {
        /// The scenario whose findings the section shows.
        var scenario: String
        var title: String
        /// A description of how the scenario is measured.
        let note: String
        let variantTitle: String
        /// Column headings by figure name, for figures whose name in JSON is not clear enough.
        var headings: [String: String] = [:]

        package init(_ scenario: String, _ title: String, note: String, variantTitle: String = "") {
            self.scenario = scenario
            self.title = title
            self.note = note
            self.variantTitle = variantTitle
        }
    }

    /// The findings of all rounds for one system and variant. There is at least one.
    private typealias Row = [Finding]

    private enum CodingKeys: CodingKey { case title, subtitle, heading, origin, findings, notes, breakdown, regressions }

    private let title: String
    package let subtitle: String
    private var sections: [Section]
    /// What a reader must know to compare the figures, such as each system's guarantees.
    package private(set) var notes: [String]
    package private(set) var findings: [Finding] = []
    /// The first lines of the text and of the page.
    package internal(set) var heading: [String] = []
    /// The charts that are shown above the tables.
    var charts: [BarChart] = []
    /// The times that fail `--limit` or `--baseline`.
    package internal(set) var regressions: [String] = []
    /// The versions, the machine, the date and the command line.
    var origin: [String] = []
    /// Why the benchmark ended early. Nil if it ran to completion.
    private var breakdown: String?

    package init(title: String, subtitle: String, sections: [Section], notes: [String] = []) {
        self.title = title
        self.subtitle = subtitle
        self.sections = sections
        self.notes = notes
    }

    package mutating func add(_ measured: Measurement, _ scenario: String, _ system: String, size: Int? = nil, round: Int = 1) {
        findings.append(
            Finding(
                scenario: scenario, system: system, variant: size.map { Text.number($0) } ?? measured.variant,
                variantNumber: size.map(Double.init),
                round: round, figures: measured.figures, errors: measured.errors, timeline: measured.timeline, marks: measured.marks,
                setup: measured.setup, phases: measured.phases))
    }

    /// Returns this report with `other` appended, and its scenarios renamed to `part/scenario`. The notes of `other` may not apply to the
    /// rest of the report, so `command` is added in their place.
    package func appending(_ other: FindingReport, as part: String, command: String) -> FindingReport {
        var whole = self
        for var section in other.sections {
            section.scenario = "\(part)/\(section.scenario)"
            section.title += " (\(part))"
            whole.sections.append(section)
        }
        for var finding in other.findings {
            finding.scenario = "\(part)/\(finding.scenario)"
            whole.findings.append(finding)
        }
        whole.notes.append("\(part): \(command)")
        return whole
    }

    /// The report of a benchmark before its first figure.
    package static var empty: FindingReport {
        FindingReport(title: "decree bench", subtitle: "It has ended without figures.", sections: [])
    }

    /// Returns the report so far, marked as incomplete.
    package func unfinished(because reason: String) -> FindingReport {
        var report = self
        report.breakdown = reason
        return report
    }

    /// Why the benchmark ended early, if it did, and the figures that fail a check.
    package var failures: [String] {
        [breakdown].compactMap(\.self)
            + findings.flatMap { row in
                row.figures.filter { !$0.isAllowed }.map { "\(row.scenario), \(row.system): \($0.name) \($0.unit.text($0.value))" }
            }
    }

    package var text: String {
        let tables = nonEmptySections.map { "\($0.title)\n" + self.tables($0, $1, showsErrors: true).map { Text.table($0) }.joined() }
        let head = ([heading] + charts.map(\.lines) + [origin]).filter { !$0.isEmpty }.map { $0.joined(separator: "\n") + "\n" }
        return (head + tables + (notes.isEmpty ? [] : ["Notes\n" + notes.map { "- \($0)\n" }.joined()])).joined(separator: "\n")
    }

    package var json: String { JSON.text(self) }

    package var html: String {
        let tables: [String] = nonEmptySections.map { section, rows in
            // The errors go into a list. As a column, they would make the table wider than the window.
            let errors = rows.filter { !$0.errors.isEmpty }.map { "Errors of \(Self.name($0[0])): \(Text.errors($0.errors))" }
            let parts = self.tables(section, rows, showsErrors: false).map(HTML.table) + (errors.isEmpty ? [] : [HTML.list(errors)])
            return HTML.section(section.title, note: section.note, parts + plots(rows, of: section))
        }
        let parts = (heading.isEmpty ? [] : [HTML.list(heading)]) + charts.map(\.html) + (origin.isEmpty ? [] : [HTML.list(origin)])
        let summary = parts.isEmpty ? [] : [HTML.section("Summary", parts)]
        return HTML.page(
            title: title, subtitle: subtitle, failures: failures + regressions,
            summary + tables + (notes.isEmpty ? [] : [HTML.section("Notes", [HTML.list(notes)])]))
    }

    private static func name(_ finding: Finding) -> String {
        finding.variant.isEmpty ? finding.system : "\(finding.system), \(finding.variant)"
    }

    // Tables

    /// The sections that have findings.
    private var nonEmptySections: [(Section, [Row])] {
        sections.map { section in
            let found = findings.filter { $0.scenario == section.scenario }
            return (
                section, found.map { [$0.variant, $0.system] }.distinct.map { name in found.filter { [$0.variant, $0.system] == name } }
            )
        }.filter { !$0.1.isEmpty }
    }

    /// One table for a single round. Several rounds get one of medians and one of sums, so that no row mixes them.
    private func tables(_ section: Section, _ rows: [Row], showsErrors: Bool) -> [[[String]]] {
        let figures = rows.joined().flatMap(\.figures)
        guard rows.contains(where: { $0.count > 1 }) else { return [table(section, rows, of: figures, "", showsErrors: showsErrors)] }
        let (counts, others) = (figures.filter { $0.unit == .count }, figures.filter { $0.unit != .count })
        let hasSums = !counts.isEmpty || showsErrors && rows.joined().contains { !$0.errors.isEmpty }
        return (others.isEmpty ? [] : [table(section, rows, of: others, "medians", showsErrors: false)])
            + (hasSums ? [table(section, rows, of: counts, "sums of all rounds", showsErrors: showsErrors)] : [])
    }

    private func table(_ section: Section, _ rows: [Row], of figures: [Figure], _ corner: String, showsErrors: Bool) -> [[String]] {
        let columns = figures.map(\.name).distinct
        let hasVariants = !section.variantTitle.isEmpty
        let hasErrors = showsErrors && rows.joined().contains { !$0.errors.isEmpty }
        func line(_ name: String, _ variant: String, _ cells: [String], _ errors: String) -> [String] {
            [name] + (hasVariants ? [variant] : []) + cells + (hasErrors ? [errors] : [])
        }
        return [line(corner, section.variantTitle, columns.map { section.headings[$0] ?? $0 }, "errors")]
            + rows.map { row in line(row[0].system, row[0].variant, columns.map { cell(row.figures($0)) }, Text.errors(row.errors)) }
    }

    /// The text of a table cell. For times with several rounds, it includes the worst value.
    private func cell(_ figures: [Figure]) -> String {
        guard let summary = figures.summary else { return "" }
        guard figures[0].unit == .seconds, figures.count > 1, let worst = figures.map(\.value).max() else { return summary }
        return "\(summary) (worst \(Text.seconds(worst)))"
    }

    // Plots

    private func plots(_ rows: [Row], of section: Section) -> [String] {
        let timelines = rows.compactMap(\.last).filter { !$0.timeline.isEmpty }.map { finding in
            "<h3>\(HTML.escaped(Self.name(finding)))</h3>" + HTML.grid(LoadReport.plotsOverTime(finding.timeline, marks: finding.marks))
        }
        return
            (rows.compactMap { $0[0].variantNumber }.distinct.count > 1 ? [HTML.grid(plotsOverVariants(rows, section.variantTitle))] : [])
            + timelines
    }

    /// One plot for each figure, with a line for each system.
    private func plotsOverVariants(_ rows: [Row], _ xTitle: String) -> [Plot] {
        let all = Row(rows.joined())
        return all.flatMap(\.figures).filter { $0.unit != .count }.map(\.name).distinct.map { name in
            let series = all.map(\.system).distinct.enumerated().map { color, system in
                let points = rows.filter { $0[0].system == system }.map {
                    (x: $0[0].variantNumber ?? 0, y: $0.figures(name).map(\.value).median)
                }
                return Plot.Series(name: system, points: points.sorted { $0.x < $1.x }, color: color)
            }
            return Plot(name, x: .count, xTitle: xTitle, y: all.figures(name)[0].unit, series: series)
        }
    }
}
