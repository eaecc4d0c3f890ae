import DecreeInvariants

/// The samples that the `LATENCY` command reports. There is one for each second in which some command took at least
/// `latency-monitor-threshold`, and it has the longest duration in that second.
struct LatencyEvents {
    struct Sample {
        let unixSecond: Int64
        var milliseconds: Int64
    }

    /// The name of the only event type that Decree's `LATENCY` command reports. Redis has others, such as `fork`.
    static let eventName: String = "command"
    private static let samplesMax: Int = 160

    /// The most recent samples, oldest first.
    private(set) var samples: [Sample] = []
    private(set) var highestLatencyMilliseconds: Int64 = 0

    mutating func record(unixSecond second: Int64, latencyMilliseconds milliseconds: Int64) {
        highestLatencyMilliseconds = max(highestLatencyMilliseconds, milliseconds)
        guard samples.last?.unixSecond != second else {
            return samples[samples.count - 1].milliseconds = max(samples[samples.count - 1].milliseconds, milliseconds)
        }
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(Sample(unixSecond: second, milliseconds: milliseconds))
        invariant(samples.count <= Self.samplesMax, "the number of samples stays within its limit")
    }
}
