/// The time that a benchmark adds to each sync of its servers.
package struct SyncDelay: Hashable, Sendable, CustomStringConvertible {
    package let nanoseconds: UInt64

    private static let units: [(suffix: String, nanoseconds: Double)] = [("us", 1e3), ("µs", 1e3), ("ms", 1e6), ("s", 1e9)]

    init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    /// Parses a time such as `2ms`. Returns nil for a time of zero.
    package static func parse(_ text: String) throws(BenchFailure) -> SyncDelay? {
        if text == "0" { return nil }
        guard let unit = units.first(where: { text.hasSuffix($0.suffix) }), let number = Double(text.dropLast(unit.suffix.count)),
            number == 0 || (1e3...1e9).contains(number * unit.nanoseconds)
        else { throw .usage("sync-delay: a time from 1us to 1s with its unit, such as 2ms or 500us") }
        return number == 0 ? nil : SyncDelay(nanoseconds: UInt64((number * unit.nanoseconds).rounded()))
    }

    /// The value of `--sync-delay`.
    var argument: String { description.replacing(" ", with: "").replacing("µ", with: "u") }

    package var description: String { Text.duration(Double(nanoseconds) / 1000, digits: Text.short) }
}
