import DecreeBench
import Testing

@Suite("Reports")
struct ReportTests {
    @Test(
        "Numbers as a person reads them",
        arguments: [
            (0.0, "0"), (0.1234, "0.123"), (1.234, "1.23"), (12.34, "12.3"), (123.4, "123"), (1234.5, "1,235"), (1_234_567, "1,234,567"),
        ])
    func numbersAreRoundedAndGrouped(value: Double, text: String) { #expect(Text.number(value) == text) }

    @Test("Times in the unit that fits", arguments: [(85.3, "85.3 µs"), (12_400, "12.4 ms"), (3_010_000, "3.01 s")] as [(Double, String)])
    func durationsUseFittingUnit(microseconds: Double, text: String) { #expect(Text.duration(microseconds) == text) }

    @Test("One table shows medians of the rounds with the worst time, and another the sums of what is counted")
    func tableShowsMediansWorstTimeAndSummedCounts() {
        var report = emptyReport()
        for (round, outage) in zip(1...3, [0.1, 0.3, 0.2]) {
            let figures = [Figure("outage", outage, .seconds), Figure("lost", Double(round), .count), Figure("share", outage, .ratio)]
            report.add(Measurement(figures, errors: ["BUSY": round]), "leader", "A", round: round)
        }
        let lines = report.text.split(separator: "\n").suffix(4).map { $0.split(separator: " ").joined(separator: " ") }
        #expect(lines == ["medians outage share", "A 200 ms (worst 300 ms) 0.20", "sums of all rounds lost errors", "A 6 BUSY 6"])
    }

    @Test("Systems and variants keep their order, each in its row")
    func rowsKeepOrderOfSystemsAndVariants() {
        var report = emptyReport(variantTitle: "keys")
        for (size, system) in [(10, "A"), (10, "B"), (100, "A"), (100, "B")] {
            report.add(Measurement([Figure("rate", 5, .perSecond)]), "leader", system, size: size)
        }
        let lines = report.text.split(separator: "\n").dropFirst(2).map {
            $0.split(separator: " ").prefix(2).joined(separator: " ")
        }
        #expect(lines == ["A 10", "B 10", "A 100", "B 100"])
        #expect(report.html.contains("<polyline"))
    }

    @Test("A page holds nothing that names could smuggle in")
    func htmlReportEscapesNames() {
        var report = emptyReport()
        report.add(Measurement([]), "leader", "<script>")
        #expect(!report.html.contains("<script>"))
    }

    @Test("A sign of markup is escaped beside a mark that joins it")
    func htmlReportEscapesMarkupNextToCombiningMarks() {
        var report = emptyReport()
        report.add(Measurement([]), "leader", "\u{600}<script>\u{301}")
        #expect(!Array(report.html.utf8).contains(Array("<script".utf8)))
    }

    @Test("A page says that its benchmark has failed, and why")
    func htmlReportShowsFailureAndReason() {
        var report = emptyReport()
        #expect(!report.html.contains("FAILED"))
        report.add(Measurement([Figure("lost", 2, .count, allowed: 0...0)]), "leader", "A")
        #expect(report.html.contains("<title>FAILED"))
        #expect(report.html.contains("leader, A: lost 2"))
        #expect(FindingReport.empty.unfinished(because: "no server starts").html.contains("<li>no server starts</li>"))
    }

    @Test("A page lists errors below their table, where a narrow window shows them")
    func htmlReportListsErrorsBelowTable() {
        var report = emptyReport()
        report.add(Measurement([], errors: ["BUSY": 2]), "leader", "A")
        #expect(report.html.contains("<li>Errors of A: BUSY 2</li>"))
    }

    @Test("Notes stand in the text, the JSON and the page")
    func notesAppearInTextJSONAndHTML() {
        let report = FindingReport(title: "t", subtitle: "s", sections: [], notes: ["A: no failover"])
        for form in [report.text, report.json, report.html] { #expect(form.contains("A: no failover")) }
    }

    @Test("A page needs nothing but itself")
    func htmlReportLoadsNoExternalResources() {
        var report = emptyReport()
        report.add(Measurement([]), "leader", "A")
        #expect(!report.html.contains("http"))
    }

    @Test("Only a figure that is out of its bounds is a failure")
    func onlyOutOfBoundsFigureIsFailure() {
        var report = emptyReport()
        report.add(Measurement([Figure("lost", 2, .count, allowed: 0...0), Figure("growth", 1, .ratio, allowed: 0...1.25)]), "leader", "A")
        #expect(report.failures == ["leader, A: lost 2"])
    }

    @Test("Percentiles are exact to a thousandth or 64 ns, and never too low", arguments: [1, 997, 1_000_003, 299_000_000] as [UInt64])
    func percentilesAreAccurateAndNeverTooLow(step: UInt64) {
        var histogram = LatencyHistogram()
        #expect(histogram.percentile(50) == 0)
        for rank in 1...1000 as ClosedRange<UInt64> { histogram.record(rank * step) }
        for rank in [125.0, 250, 500, 750, 1000] {
            let exact = rank * Double(step) / 1000
            #expect((exact...exact * 1.001 + 0.064).contains(histogram.percentile(rank / 10)))
        }
        histogram.record(.max)
        #expect(histogram.percentile(100) == 300_000_000)
    }

    private func emptyReport(variantTitle: String = "") -> FindingReport {
        FindingReport(title: "t", subtitle: "s", sections: [.init("leader", "Leader", note: "n", variantTitle: variantTitle)])
    }
}
