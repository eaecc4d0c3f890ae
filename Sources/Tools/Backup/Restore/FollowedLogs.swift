import DecreeClient
import DecreeClusterFile
package import DecreePaxos
import DecreeSQLite
package import DecreeSharding
package import DecreeStorage

/// The logs of all generations of a continuous backup, for the tools that show the past. Generations overlap, and each entry counts once.
package struct FollowedLogs {
    /// One shard's log in one generation.
    package struct Stretch {
        package let shard: String
        package let log: BackupLog
        /// The generation before has the entries up to here. Nil if there is none, or a gap lies between them.
        package let repeatedUpTo: Slot?
        /// Makes the table that the log continues.
        package let copySnapshot: (BackupTable) throws -> Void
    }

    package struct Generation {
        package let cluster: ClusterDescription?
        package let stretches: [Stretch]
        /// In milliseconds since 1970.
        package let times: ClosedRange<UInt64>
        /// False for the first one, and behind a gap.
        package let isContinuation: Bool
    }

    /// Oldest first.
    package private(set) var generations: [Generation] = []
    /// Lines for the user, about files that end early.
    package private(set) var warnings: [String] = []

    /// With `last`, the generations behind that directory are left out.
    package init(in path: String, through last: String? = nil) throws {
        var former: FollowManifest?
        for (directory, listed) in try FollowManifest.all(inCopy: path) {
            let copy = try GenerationCopy(listed, in: directory, environment: .onRealFileSystem())
            if let shortfall = copy.shortfall { warnings.append("CHANGES ARE MISSING in \(directory): \(shortfall)") }
            if let manifest = copy.manifest {
                try add(FollowedGeneration(manifest, in: directory), after: exchange(&former, with: manifest))
            }
            if directory == last { break }
        }
        guard generations.isEmpty else { return }
        throw ExitFailure.configuration("\(path) has no complete restore point: wait for the follower, or copy its directory again")
    }

    private mutating func add(_ generation: FollowedGeneration, after former: FollowManifest?) throws {
        let manifest = generation.manifest
        let stretches = manifest.shards.map { shard in
            let same = former?.shards.first { $0.name == shard.name && $0.genesis == shard.genesis && $0.end >= shard.slot }
            return Stretch(
                shard: shard.name, log: manifest.log(of: shard, in: generation.directory, .onRealFileSystem()),
                repeatedUpTo: former?.isAbandoned == true ? nil : same.map { Slot($0.end) }
            ) { table in
                if shard.slot > 0 { try generation.checkSnapshot(of: shard) }
                try generation.copySnapshot(of: shard, to: table, .onRealFileSystem())
            }
        }
        let isContinuation = former != nil && stretches.allSatisfy { $0.repeatedUpTo != nil || $0.log.slotBeforeFirstEntry == .none }
        generations.append(
            Generation(
                cluster: try generation.cluster(), stretches: stretches, times: manifest.since...manifest.until,
                isContinuation: isContinuation))
    }

    /// Says how far back the logs reach, and how to reach further.
    package var reach: String {
        var spans: [ClosedRange<UInt64>] = []
        for generation in generations {
            let first = (generation.isContinuation ? spans.popLast() : nil) ?? generation.times
            spans.append(first.lowerBound...max(first.upperBound, generation.times.upperBound))
        }
        let texts = spans.map { "from \(TimeText.of($0.lowerBound)) to \(TimeText.of($0.upperBound))" }
        return "the backup's log reaches \(texts.joined(separator: ", and ")); decree backup --follow keeps more with a longer --keep"
    }
}
