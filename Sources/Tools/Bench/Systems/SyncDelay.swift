/// The time that a benchmark adds to each sync of its servers.
package struct SyncDelay: Hashable, Sendable, CustomStringConvertible {
    package let nanoseconds: UInt64

    package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    /// Validates the value of `--sync-delay`. Returns nil for zero, which means no delay.
    package init?(microseconds: Int) throws(BenchFailure) {
        guard 0...1_000_000 ~= microseconds else { throw .usage("sync-delay: a time from 1us to 1s with its unit, such as 2ms or 500us") }
        guard microseconds > 0 else { return nil }
        nanoseconds = UInt64(microseconds) * 1000
    }

    /// The value of `--sync-delay`.
    package var argument: String { description.replacing(" ", with: "").replacing("µ", with: "u") }

    package var description: String { Text.duration(Double(nanoseconds) / 1000, digits: Text.compactNumber) }
}
