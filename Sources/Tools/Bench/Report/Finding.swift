package struct Figure: Encodable, Sendable {
    package enum Unit: String, Encodable, Sendable {
        case seconds, microseconds, perSecond, count, bytes, ratio, percentile, percent, average

        /// Formats a value for a table.
        func text(_ value: Double) -> String {
            switch self {
            case .seconds: Text.seconds(value)
            case .microseconds: Text.duration(value)
            case .perSecond: Text.number(value) + "/s"
            case .count: Text.number(Int(value.rounded()))
            case .average: Text.number(value)
            case .bytes: Text.bytes(value)
            case .ratio, .percentile: Text.fixedPoint(value, digits: 2)
            case .percent: Text.fixedPoint(value, digits: 1) + " %"
            }
        }

        /// Formats a value for an axis.
        func label(_ value: Double) -> String {
            switch self {
            case .seconds: Text.compactNumber(value) + " s"
            case .microseconds: Text.duration(value, digits: Text.compactNumber)
            case .perSecond:
                value >= 1e6
                    ? Text.compactNumber(value / 1e6) + "M"
                    : value >= 1000 ? Text.compactNumber(value / 1000) + "k" : Text.compactNumber(value)
            case .count, .ratio, .average: Text.compactNumber(value)
            case .bytes: Text.bytes(value)
            case .percentile, .percent: Text.compactNumber(value) + " %"
            }
        }
    }

    package let name: String
    package let value: Double
    package let unit: Unit
    /// Whether the value is within the range that its benchmark allows.
    package let isAllowed: Bool

    package init(_ name: String, _ value: Double, _ unit: Unit, allowed: ClosedRange<Double>? = nil) {
        (self.name, self.value, self.unit, isAllowed) = (name, value, unit, allowed?.contains(value) ?? true)
    }

    init(_ name: String, _ count: Int, allowed: ClosedRange<Double>? = nil) { self.init(name, Double(count), .count, allowed: allowed) }

    /// Creates a figure that counts the missing keys, by reading back every key that `loads` preloaded.
    init(missingOf loads: [LoadSettings], say: @escaping (String) -> Void) throws {
        let missing = try loads.map { try $0.preloadSettings(mix: .get).runPreload(say: say).result.missing }
        self.init("missing keys", missing.reduce(0, +), allowed: 0...0)
    }
}

/// What one scenario has measured.
package struct Measurement {
    var figures: [Figure]
    let errors: [String: Int]
    let variant: String
    let timeline: [LoadResult.Point]
    let marks: [Plot.Mark]
    let phases: [BarChart.Part]?
    var setup: Finding.Setup?
    /// A reason to distrust the figures.
    var warning: String?

    package init(
        _ figures: [Figure], errors: [String: Int] = [:], variant: String = "", timeline: [LoadResult.Point] = [], marks: [Plot.Mark] = [],
        phases: [BarChart.Part]? = nil
    ) {
        self.figures = figures
        self.errors = errors
        self.variant = variant
        self.timeline = timeline
        self.marks = marks
        self.phases = phases
    }

    /// All figures and errors in one line.
    var line: String {
        let parts = figures.map { "\($0.name) \($0.unit.text($0.value))" }
        return (parts + (errors.isEmpty ? [] : ["errors: \(Text.errors(errors))"])).joined(separator: ", ")
    }
}

/// The results of one scenario for one system in one round.
package struct Finding: Encodable, Sendable {
    /// The details that the recovery benchmark's charts need about a finding.
    struct Setup: Encodable {
        /// The system with its version and its timeout.
        let label: String
        let keys: Int
        /// Whether the system is the experiment's control, which is configured to lose writes.
        let isControl: Bool
    }

    package internal(set) var scenario: String
    package let system: String
    /// The varied parameter: as text for tables, and as a number if plots can use it as their x axis.
    package let variant: String
    let variantNumber: Double?
    let round: Int
    package let figures: [Figure]
    package let errors: [String: Int]
    let timeline: [LoadResult.Point]
    let marks: [Plot.Mark]
    let setup: Setup?
    /// The phases of the start that the scenario has timed, if the system reports them.
    let phases: [BarChart.Part]?
}

extension [Finding] {
    package func figures(_ name: String) -> [Figure] { flatMap(\.figures).filter { $0.name == name } }

    package var errors: [String: Int] { reduce([:]) { $0.merging($1.errors, uniquingKeysWith: +) } }
}

extension [Figure] {
    /// The median of one figure over all rounds, as text. Counts are summed instead, because a median would hide single lost writes.
    package var summary: String? {
        guard let unit = first?.unit else { return nil }
        let values = map(\.value)
        return unit.text(unit == .count ? values.reduce(0, +) : values.median)
    }
}

extension [Double] {
    package var median: Double {
        guard !isEmpty else { return .nan }
        let sorted = sorted()
        return (sorted[(count - 1) / 2] + sorted[count / 2]) / 2
    }
}

extension Sequence where Element: Hashable {
    /// Each element once, in the order of its first occurrence.
    package var distinct: [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}
