package import DecreeGateway
import DecreeMeasurements
package import NIOCore

/// The rate and latency of this node's commands in the last ten minutes.
package struct TrafficHistory {
    private struct Sample {
        let metrics: CommandLatencyMetrics
        let time: NIODeadline

        /// The rate since `earlier`. It divides by the actual elapsed time, since a sample may come from a cached report, or be skipped.
        func rate(since earlier: Sample, of histogram: (CommandLatencyMetrics) -> DurationHistogram) -> NodeTraffic.Rate {
            NodeTraffic.Rate(histogram(metrics).since(histogram(earlier.metrics)), seconds: Double((time - earlier.time).nanoseconds) / 1e9)
        }
    }

    /// The usual time between two samples.
    static let stepSeconds = 5
    private static let samplesMax = 10 * 60 / stepSeconds + 1
    /// How many steps the per-shard figures cover: one minute.
    private static let recentStepCount = 12

    private var samples: [Sample] = []

    package init() {}

    /// Adds one step's sample, and drops the oldest if the history is full. `time` is when the metrics were read.
    package mutating func add(_ metrics: CommandLatencyMetrics, at time: NIODeadline) {
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(Sample(metrics: metrics, time: time))
    }

    package func report(shardNames: [String]) -> NodeTraffic {
        guard let last = samples.last, let start = samples.suffix(Self.recentStepCount + 1).first else { return NodeTraffic() }
        let steps = zip(samples, samples.dropFirst()).map { earlier, later in later.rate(since: earlier) { $0.readWriteAndScriptHistogram }
        }
        var shards: [String: NodeTraffic.Rate] = [:]
        if shardNames.count <= CommandLatencyMetrics.shardsWithOwnHistogramsMax {
            for (ordinal, name) in shardNames.enumerated() {
                shards[name] = last.rate(since: start) { $0.readWriteAndScriptHistogram(shard: ordinal) }
            }
        }
        let recent = last.rate(since: start) { $0.readWriteAndScriptHistogram }
        return NodeTraffic(stepSeconds: Self.stepSeconds, steps: steps, recent: recent, shards: shards)
    }
}

/// One node's traffic, as shown on the status pages of all nodes.
package struct NodeTraffic: Codable, Hashable, Sendable {
    package struct Rate: Codable, Hashable, Sendable {
        package var commandsPerSecond = 0.0
        /// The 99th percentile of latency. Nil if there were no commands.
        var p99Milliseconds: Double?
    }

    var stepSeconds = 0
    /// The rate in each sampling interval, oldest first.
    package var steps: [Rate] = []
    /// The rate over the last minute.
    package var recent = Rate()
    /// The rates over the last minute, by shard name.
    package var shards: [String: Rate] = [:]
}

extension NodeTraffic.Rate {
    init(_ histogram: DurationHistogram, seconds: Double) {
        commandsPerSecond = seconds > 0 ? Double(histogram.count) / seconds : 0
        p99Milliseconds = histogram.quantile(0.99).map { $0 * 1000 }
    }
}
