import DecreeMeasurements
import Testing

@Suite struct MetricsTextTests {
    @Test func metricsAreWrittenWithEscapedHelpAndLabels() {
        var metrics = MetricsText()
        metrics.counter("reads_total", "Reads\nand \\ more.", 12)
        metrics.gauge("age_seconds", "Age.", [.init(0.5, ("of", "a \"b\" \\ \n")), .init(-1, ("of", "c"), ("and", "d"))])
        metrics.gauge("nothing", "There are no samples.", [])
        #expect(
            metrics.text == #"""
                # HELP reads_total Reads\nand \\ more.
                # TYPE reads_total counter
                reads_total 12
                # HELP age_seconds Age.
                # TYPE age_seconds gauge
                age_seconds{of="a \"b\" \\ \n"} 0.5
                age_seconds{of="c",and="d"} -1

                """#)
    }

    @Test func histogramBucketsAreCumulative() {
        var durations = DurationHistogram()
        for milliseconds: Int64 in [1, 2, 60_000] { durations.add(nanoseconds: milliseconds * 1_000_000) }
        var metrics = MetricsText()
        metrics.histogram("time_seconds", "Time.", [.init(durations, ("kind", "read"))])
        let lines = metrics.text.split(separator: "\n").map(String.init)
        for line in [
            #"time_seconds_bucket{kind="read",le="0.0005"} 0"#, #"time_seconds_bucket{kind="read",le="0.001"} 1"#,
            #"time_seconds_bucket{kind="read",le="5"} 2"#, #"time_seconds_bucket{kind="read",le="+Inf"} 3"#,
            #"time_seconds_sum{kind="read"} 60.003"#, #"time_seconds_count{kind="read"} 3"#,
        ] {
            #expect(lines.contains(line), "no \(line)")
        }
    }
}
