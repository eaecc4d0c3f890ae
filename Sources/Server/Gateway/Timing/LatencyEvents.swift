/// The commands that took longer than `latency-monitor-threshold`: the longest one of each second, for `LATENCY`.
struct LatencyEvents {
    struct Sample {
        let second: Int64
        var milliseconds: Int64
    }

    /// The only kind of event here.
    static let name: String = "command"
    private static let samplesMax: Int = 160

    /// The newest is the last.
    private(set) var samples: [Sample] = []
    private(set) var longest: Int64 = 0

    mutating func add(second: Int64, milliseconds: Int64) {
        longest = max(longest, milliseconds)
        guard samples.last?.second != second else {
            return samples[samples.count - 1].milliseconds = max(samples[samples.count - 1].milliseconds, milliseconds)
        }
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(Sample(second: second, milliseconds: milliseconds))
    }
}
