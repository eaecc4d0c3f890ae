/// The times at which an open loop sends its operations. They are evenly spaced, whatever the server does.
package struct Schedule {
    package let start: UInt64
    private let intervalNanoseconds: Double
    package private(set) var issuedCount = 0

    package init(start: UInt64, rate: Double) {
        self.start = start
        intervalNanoseconds = Double(Clock.second) / rate
    }

    package var next: UInt64 { start + UInt64(Double(issuedCount) * intervalNanoseconds) }

    package mutating func advance() { issuedCount += 1 }

    /// The number of operations that were due by `end` but were not sent.
    package func unsentCount(until end: UInt64) -> Int {
        end > start ? max(0, Int(Double(end - start) / intervalNanoseconds) - issuedCount) : 0
    }
}
