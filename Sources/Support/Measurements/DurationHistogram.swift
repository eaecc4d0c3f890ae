/// A histogram of durations. It has a fixed size, and adding to it does not allocate.
package struct DurationHistogram: Hashable, Sendable {
    /// The upper bounds of the buckets in nanoseconds, ascending. Longer durations go to an overflow bucket.
    package static let bounds: [Int64] = [
        100_000, 250_000, 500_000, 1_000_000, 2_500_000, 5_000_000, 10_000_000, 25_000_000, 50_000_000, 100_000_000, 250_000_000,
        500_000_000, 1_000_000_000, 2_500_000_000, 5_000_000_000,
    ]

    /// The count of each bucket. The counts are not cumulative.
    package private(set) var counts = [UInt64](repeating: 0, count: bounds.count + 1)
    package private(set) var totalNanoseconds: UInt64 = 0

    package init() {}

    package var count: UInt64 { counts.reduce(0, +) }

    package mutating func add(nanoseconds: Int64) {
        var place = 0
        while place < Self.bounds.count, nanoseconds > Self.bounds[place] { place += 1 }
        counts[place] += 1
        totalNanoseconds &+= UInt64(max(0, nanoseconds))
    }

    package mutating func add(_ other: DurationHistogram) {
        for place in counts.indices { counts[place] += other.counts[place] }
        totalNanoseconds &+= other.totalNanoseconds
    }

    /// What has been added since `earlier`, which is an older state of this histogram.
    package func since(_ earlier: DurationHistogram) -> DurationHistogram {
        var difference = self
        for place in counts.indices { difference.counts[place] -= min(counts[place], earlier.counts[place]) }
        difference.totalNanoseconds &-= earlier.totalNanoseconds
        return difference
    }

    /// Estimates a quantile in seconds, assuming an even distribution within each bucket. Returns nil if the histogram is empty, and the
    /// last bound if the quantile is above it.
    package func quantile(_ share: Double) -> Double? {
        let rank = share * Double(count)
        guard rank > 0 else { return nil }
        var below = 0.0
        var lower = 0.0
        for (bound, count) in zip(Self.bounds, counts) {
            let upper = Double(bound) / 1e9
            if count > 0, below + Double(count) >= rank { return lower + (upper - lower) * (rank - below) / Double(count) }
            below += Double(count)
            lower = upper
        }
        return lower
    }
}
