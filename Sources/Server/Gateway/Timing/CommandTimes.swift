package import DecreeMeasurements
import DecreeReplica

/// What a command does, as far as its duration depends on it.
package enum CommandKind: Int, Hashable, Sendable, CaseIterable {
    case read, write, script
    /// The gateway answers by itself, or asks for a piece of administration.
    case other
}

/// How long the commands of this node's clients have taken, from the moment when they were taken up to their reply; and why some failed.
package struct CommandTimes: Hashable, Sendable {
    /// In a cluster with more shards, none has durations of its own: each would add some fifty lines to `/metrics`.
    package static let shardsMax = 64

    /// For each kind: commands of no single shard, and then those of each shard.
    private var histograms: [DurationHistogram]
    private let hasShards: Bool
    package private(set) var failures = [UInt64](repeating: 0, count: FailureReason.allCases.count)

    package init(shardCount: Int) {
        hasShards = shardCount <= Self.shardsMax
        histograms = Array(repeating: DurationHistogram(), count: CommandKind.allCases.count * (hasShards ? shardCount + 1 : 1))
    }

    mutating func add(nanoseconds: Int64, _ kind: CommandKind, shard: Int?) {
        // A shard may have been removed since the command began.
        let own: Int = index(of: kind, shard)
        histograms[own < histograms.count ? own : index(of: kind, nil)].add(nanoseconds: nanoseconds)
    }

    mutating func add(_ other: CommandTimes) {
        for index in histograms.indices where index < other.histograms.count { histograms[index].add(other.histograms[index]) }
        for index in failures.indices { failures[index] += other.failures[index] }
    }

    mutating func addFailure(_ failure: ServiceFailure) { failures[FailureReason(failure).rawValue] += 1 }

    /// `shard` is its ordinal. Nil stands for the commands that concern no single shard. A shard may be newer than these times.
    package func histogram(_ kind: CommandKind, shard: Int?) -> DurationHistogram {
        index(of: kind, shard) < histograms.count ? histograms[index(of: kind, shard)] : DurationHistogram()
    }

    /// All commands that concern keys.
    package var ofKeys: DurationHistogram {
        histograms.indices.reduce(into: DurationHistogram()) { sum, index in
            if index % CommandKind.allCases.count != CommandKind.other.rawValue { sum.add(histograms[index]) }
        }
    }

    /// The commands that concern keys of one shard.
    package func ofKeys(shard: Int) -> DurationHistogram {
        [CommandKind.read, .write, .script].reduce(into: DurationHistogram()) { $0.add(histogram($1, shard: shard)) }
    }

    private func index(of kind: CommandKind, _ shard: Int?) -> Int {
        let row = hasShards ? (shard ?? -1) + 1 : 0
        return row * CommandKind.allCases.count + kind.rawValue
    }
}

/// Why a command had no outcome. The names are those of the errors that clients get.
package enum FailureReason: Int, Hashable, Sendable, CaseIterable {
    case noshard, crossshard, unavailable, indeterminate, busy, diskfull, toolarge, stale

    init(_ failure: ServiceFailure) {
        switch failure {
        case .noShard: self = .noshard
        case .crossShard: self = .crossshard
        case .unavailable: self = .unavailable
        case .indeterminate: self = .indeterminate
        case .busy: self = .busy
        case .diskFull: self = .diskfull
        case .tooLarge: self = .toolarge
        case .stale: self = .stale
        }
    }
}
