/// Detects whether a system kept up with an open loop. If it did not, queueing inflates the measured cost of a fault.
package enum OverloadCheck {
    /// A warning for the report, or nil if the system kept up during these intervals.
    package static func warning(in points: [LoadResult.Point], rate: Double, roundTrip: Double) -> String? {
        guard !points.isEmpty else { return nil }
        let answered = points.map(\.perSecond).reduce(0, +) / Double(points.count)
        let longest = (points.map(\.max).max() ?? 0) / 1e6
        // Allow for one missing write per second, which at a low rate would already exceed the tolerance.
        guard answered + 1 < 0.9 * rate || longest > 0.1 + 2 * roundTrip else { return nil }
        return "overloaded before the fault: it answered \(Text.number(answered)) of \(Text.number(rate)) writes a second, "
            + "and one took \(Text.seconds(longest)). Lower --rate, or use a quieter machine."
    }
}
