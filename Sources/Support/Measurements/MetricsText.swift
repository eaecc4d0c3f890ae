/// Writes metrics in the Prometheus text format, version 0.0.4.
///
///     # HELP name what it is
///     # TYPE name counter
///     name{label="value"} 12
package struct MetricsText {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    package struct Sample<Value: Sendable>: Sendable {
        package let value: Value
        fileprivate let labels: [(name: String, value: String)]

        package init(_ value: Value, _ labels: (String, String)...) {
            self.value = value
            self.labels = labels.map { (name: $0.0, value: $0.1) }
        }
    }

    private enum Kind: String { case counter, gauge, histogram }

    package private(set) var text = ""

    package init() {}

    /// Writes a counter, a value that only grows. Its name ends in `_total`.
    package mutating func counter(_ name: String, _ help: String, _ samples: [Sample<Double>]) { write(name, .counter, help, samples) }

    package mutating func counter(_ name: String, _ help: String, _ value: Double) { counter(name, help, [Sample(value)]) }

    package mutating func gauge(_ name: String, _ help: String, _ samples: [Sample<Double>]) { write(name, .gauge, help, samples) }

    package mutating func gauge(_ name: String, _ help: String, _ value: Double) { gauge(name, help, [Sample(value)]) }

    /// Writes a histogram of durations, in seconds.
    package mutating func histogram(_ name: String, _ help: String, _ samples: [Sample<DurationHistogram>]) {
        writeHeader(name, .histogram, help, isEmpty: samples.isEmpty)
        for sample in samples {
            var count: UInt64 = 0
            for (place, own) in sample.value.counts.enumerated() {
                count += own
                let bound = place < DurationHistogram.bounds.count ? Self.number(Double(DurationHistogram.bounds[place]) / 1e9) : "+Inf"
                writeSample(name + "_bucket", sample.labels + [(name: "le", value: bound)], Double(count))
            }
            writeSample(name + "_sum", sample.labels, Double(sample.value.totalNanoseconds) / 1e9)
            writeSample(name + "_count", sample.labels, Double(count))
        }
    }

    private mutating func write(_ name: String, _ kind: Kind, _ help: String, _ samples: [Sample<Double>]) {
        writeHeader(name, kind, help, isEmpty: samples.isEmpty)
        for sample in samples { writeSample(name, sample.labels, sample.value) }
    }

    /// Writes a metric's `HELP` and `TYPE` lines, unless the metric has no samples.
    private mutating func writeHeader(_ name: String, _ kind: Kind, _ help: String, isEmpty: Bool) {
        guard !isEmpty else { return }
        text += "# HELP \(name) \(Self.escaped(help, quotes: false))\n# TYPE \(name) \(kind.rawValue)\n"
    }

    private mutating func writeSample(_ name: String, _ labels: [(name: String, value: String)], _ value: Double) {
        let pairs = labels.map { "\($0.name)=\"\(Self.escaped($0.value, quotes: true))\"" }
        text += name + (pairs.isEmpty ? "" : "{" + pairs.joined(separator: ",") + "}") + " \(Self.number(value))\n"
    }

    private static func number(_ value: Double) -> String {
        guard value.isFinite else { return value.isNaN ? "NaN" : value < 0 ? "-Inf" : "+Inf" }
        return Int64(exactly: value).map { String($0) } ?? String(value)
    }

    private static func escaped(_ text: String, quotes: Bool) -> String {
        var escaped = ""
        for character in text.unicodeScalars {
            switch character {
            case "\\": escaped += "\\\\"
            case "\n": escaped += "\\n"
            case "\"" where quotes: escaped += "\\\""
            default: escaped.unicodeScalars.append(character)
            }
        }
        return escaped
    }
}
