import DecreeGateway
import DecreeMeasurements

/// The rate and latency of this node's commands in the last ten minutes.
struct TrafficHistory {
    /// The time between two samples.
    static let stepSeconds = 5
    private static let samplesMax = 10 * 60 / stepSeconds + 1
    /// What is shown for a single shard covers this many steps: one minute.
    private static let recentSteps = 12

    private var samples: [CommandLatencyMetrics] = []

    /// Adds one step's sample, and drops the oldest if the history is full.
    mutating func add(_ times: CommandLatencyMetrics) {
        if samples.count == Self.samplesMax { samples.removeFirst() }
        samples.append(times)
    }

    func report(shardNames: [String]) -> NodeTraffic {
        guard let last = samples.last, let start = samples.suffix(Self.recentSteps + 1).first else { return NodeTraffic() }
        let seconds = Double(min(samples.count - 1, Self.recentSteps) * Self.stepSeconds)
        let steps = zip(samples, samples.dropFirst()).map { earlier, later in
            NodeTraffic.Rate(
                later.readWriteAndScriptHistogram.since(earlier.readWriteAndScriptHistogram), seconds: Double(Self.stepSeconds))
        }
        var shards: [String: NodeTraffic.Rate] = [:]
        if shardNames.count <= CommandLatencyMetrics.shardsWithOwnHistogramsMax {
            for (ordinal, name) in shardNames.enumerated() {
                shards[name] = NodeTraffic.Rate(
                    last.readWriteAndScriptHistogram(shard: ordinal).since(start.readWriteAndScriptHistogram(shard: ordinal)),
                    seconds: seconds)
            }
        }
        return NodeTraffic(
            stepSeconds: Self.stepSeconds, steps: steps,
            recent: NodeTraffic.Rate(last.readWriteAndScriptHistogram.since(start.readWriteAndScriptHistogram), seconds: seconds),
            shards: shards)
    }
}

/// A node's part of the cluster's traffic, as its page and those of the other nodes show it.
struct NodeTraffic: Codable, Hashable, Sendable {
    struct Rate: Codable, Hashable, Sendable {
        var commandsPerSecond = 0.0
        /// Nil while there are no commands.
        var p99Milliseconds: Double?
    }

    var stepSeconds = 0
    /// The oldest is the first.
    var steps: [Rate] = []
    /// Of the last minute.
    var recent = Rate()
    /// Of the last minute, by the shard's name.
    var shards: [String: Rate] = [:]
}

extension NodeTraffic.Rate {
    init(_ histogram: DurationHistogram, seconds: Double) {
        commandsPerSecond = seconds > 0 ? Double(histogram.count) / seconds : 0
        p99Milliseconds = histogram.quantile(0.99).map { $0 * 1000 }
    }
}
