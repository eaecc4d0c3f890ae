/// Counts latencies with a precision of one thousandth or 64 ns. As in an HDR histogram, each power of two has 1,024 buckets.
package struct LatencyHistogram: Sendable {
    /// The longest latency that is recorded. Longer ones are clamped to it.
    private static let nanosecondsMax: UInt64 = 300 * Clock.second

    private var buckets: [UInt32] = Array(repeating: 0, count: bucket(nanosecondsMax) + 1)
    private var sum: Double = 0
    private var longestNanoseconds: UInt64 = 0
    package private(set) var count: Int = 0

    package init() {}

    private static func bucket(_ nanoseconds: UInt64) -> Int {
        let shift = max(6, 53 - nanoseconds.leadingZeroBitCount)
        return (shift - 6) * 1024 + Int(nanoseconds >> shift)
    }

    package mutating func record(_ nanoseconds: UInt64) {
        let latency = min(nanoseconds, Self.nanosecondsMax)
        buckets[Self.bucket(latency)] &+= 1
        count += 1
        sum += Double(latency)
        longestNanoseconds = max(longestNanoseconds, latency)
    }

    /// The mean latency, in microseconds.
    var mean: Double { sum / Double(max(1, count)) / 1000 }

    /// The latency at this percentile, in microseconds. 0 if the histogram is empty.
    package func percentile(_ percent: Double) -> Double {
        var remaining = max(1, Int((percent / 100 * Double(count)).rounded(.up)))
        var index = 0
        while index < Self.bucket(longestNanoseconds), remaining > buckets[index] {
            remaining -= Int(buckets[index])
            index += 1
        }
        let shift = max(0, index / 1024 - 1)
        return Double(min(longestNanoseconds, UInt64(index - shift * 1024 + 1) << (shift + 6) - 1)) / 1000
    }
}
