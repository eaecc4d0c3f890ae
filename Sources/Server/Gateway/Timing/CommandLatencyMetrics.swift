package import DecreeMeasurements
import DecreeReplica

/// The classes of commands for which separate latency histograms are kept.
package enum CommandLatencyClass: Int, Hashable, Sendable, CaseIterable {
    case read, write, script
    /// A command that needs no shard, such as `PING`, or an administrative one.
    case other
}

/// Latency histograms of this node's client commands, from the start of their processing to their reply, and counts of their failures.
package struct CommandLatencyMetrics: Hashable, Sendable {
    /// The most shards for which per-shard histograms are kept. A cluster with more shards keeps only combined ones, since each shard adds
    /// some fifty lines to `/metrics`.
    package static let shardsWithOwnHistogramsMax = 64

    /// The histograms as a two-dimensional array in row-major order, with one column for each `CommandLatencyClass`. Row n + 1 is for shard
    /// n, and row 0 for commands that concern several shards or none.
    private var histograms: [DurationHistogram]
    private let hasPerShardHistograms: Bool
    package private(set) var failureCountsByReason = [UInt64](repeating: 0, count: FailureReason.allCases.count)

    package init(shardCount: Int) {
        hasPerShardHistograms = shardCount <= Self.shardsWithOwnHistogramsMax
        histograms = Array(
            repeating: DurationHistogram(), count: CommandLatencyClass.allCases.count * (hasPerShardHistograms ? shardCount + 1 : 1))
    }

    package mutating func add(nanoseconds: Int64, _ kind: CommandLatencyClass, shard: Int?) {
        // If the shard has been removed since the command began, its histogram is gone. Count the command with those that have no shard.
        let own = histogramIndex(of: kind, shard)
        histograms[own < histograms.count ? own : histogramIndex(of: kind, nil)].add(nanoseconds: nanoseconds)
    }

    mutating func add(_ other: CommandLatencyMetrics) {
        for index in histograms.indices where index < other.histograms.count { histograms[index].add(other.histograms[index]) }
        for index in failureCountsByReason.indices { failureCountsByReason[index] += other.failureCountsByReason[index] }
    }

    mutating func addFailure(_ failure: ServiceFailure) { failureCountsByReason[FailureReason(failure).rawValue] += 1 }

    /// Returns the latency histogram for one kind of command at the shard with this index. A nil `shard` selects the commands that concern
    /// several shards or none. The result is empty for a shard that was added after these statistics were collected.
    package func histogram(_ kind: CommandLatencyClass, shard: Int?) -> DurationHistogram {
        histogramIndex(of: kind, shard) < histograms.count ? histograms[histogramIndex(of: kind, shard)] : DurationHistogram()
    }

    package var readWriteAndScriptHistogram: DurationHistogram {
        histograms.indices.reduce(into: DurationHistogram()) { sum, index in
            if index % CommandLatencyClass.allCases.count != CommandLatencyClass.other.rawValue { sum.add(histograms[index]) }
        }
    }

    package func readWriteAndScriptHistogram(shard: Int) -> DurationHistogram {
        [CommandLatencyClass.read, .write, .script].reduce(into: DurationHistogram()) { $0.add(histogram($1, shard: shard)) }
    }

    private func histogramIndex(of kind: CommandLatencyClass, _ shard: Int?) -> Int {
        let row = hasPerShardHistograms ? (shard ?? -1) + 1 : 0
        return row * CommandLatencyClass.allCases.count + kind.rawValue
    }
}

/// Why a command failed without a result. The cases are spelled like the error codes that clients get. `crossshard` no longer occurs, but
/// is kept because dashboards may refer to its metric.
package enum FailureReason: Int, Hashable, Sendable, CaseIterable {
    case noshard, crossshard, unavailable, indeterminate, busy, diskfull, toolarge, stale

    init(_ failure: ServiceFailure) {
        switch failure {
        case .noShardForKey: self = .noshard
        case .unavailable: self = .unavailable
        case .indeterminate: self = .indeterminate
        case .busy: self = .busy
        case .diskFull: self = .diskfull
        case .tooLarge: self = .toolarge
        case .replicaTooStale: self = .stale
        }
    }
}
