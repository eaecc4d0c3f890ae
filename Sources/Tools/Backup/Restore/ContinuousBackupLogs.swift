import DecreeShardState
import DecreeClient
import DecreeClusterFile
package import DecreePaxos
import DecreeSQLite
package import DecreeSharding
package import DecreeStorage

/// One shard's log, in one generation or in a node's directory.
package struct LogStretch {
    package let shard: String
    /// The ID that distinguishes the shard's group from a restored or recreated one. Nil if it is unknown.
    package let genesis: String?
    package let log: BackupLog
    /// The last slot that the previous generation's log also has. Nil if there is no previous generation, or a gap lies between them.
    package let overlapEndSlot: Slot?
    /// The last applied slot of the table that `copySnapshot` writes. Nil if there is no table to replay the log on.
    package let snapshotSlot: Slot?
    package let copySnapshot: @Sendable (BackupTable) throws -> Void
    /// Returns an upper bound on the timestamps of the entries that precede this log.
    package let stampBeforeLog: () throws -> Stamp

    package init(
        shard: String, genesis: String?, log: BackupLog, overlapEndSlot: Slot?, snapshotSlot: Slot?,
        copySnapshot: @escaping @Sendable (BackupTable) throws -> Void,
        stampBeforeLog: @escaping () throws -> Stamp
    ) {
        self.shard = shard
        self.genesis = genesis
        self.log = log
        self.overlapEndSlot = overlapEndSlot
        self.snapshotSlot = snapshotSlot
        self.copySnapshot = copySnapshot
        self.stampBeforeLog = stampBeforeLog
    }
}

/// The logs of the generations of a continuous backup, for the tools that show the past. Generations overlap, and each entry counts once.
package struct ContinuousBackupLogs {
    package struct Generation {
        package let cluster: ClusterDescription?
        package let stretches: [LogStretch]
        /// The period that the generation covers, in milliseconds since 1970.
        package let times: ClosedRange<UInt64>
        /// Whether this generation continues the previous one. False for the first one, and after a gap.
        package let isContinuation: Bool

        package init(cluster: ClusterDescription?, stretches: [LogStretch], times: ClosedRange<UInt64>, isContinuation: Bool) {
            self.cluster = cluster
            self.stretches = stretches
            self.times = times
            self.isContinuation = isContinuation
        }
    }

    /// The usual upper bound on the time between one cross-shard transaction's entries in different shards.
    private static let partsSpreadMilliseconds: UInt64 = 10_000

    /// The generations, oldest first.
    package private(set) var generations: [Generation] = []
    package private(set) var warnings: [String] = []
    /// Prevents deletion of the generations. The caller must keep the lock alive while it reads the logs.
    package let readLock: GenerationReadLock?
    /// The start time of the oldest generation, if that one was skipped.
    private let oldestSkippedStartTime: UInt64?

    /// Opens the generations in `path`, except those that end before `time`, and those after the generation in the directory `last`.
    package init(in path: String, since time: UInt64 = 0, through last: String? = nil) throws {
        var all = try GenerationManifest.all(inCopy: path)
        if let index = all.firstIndex(where: { $0.directory == last }) { all.removeLast(all.count - index - 1) }
        // Allow for clock skew: a snapshot may contain entries that a leader with a fast clock stamped later than `since`.
        let first = all.lastIndex { $0.manifest.since + EntryWriteTimes.clockSkewMillisecondsMax <= time } ?? 0
        oldestSkippedStartTime = all.prefix(first).first?.manifest.since
        readLock = all.dropFirst(first).first.map { GenerationReadLock($0.directory) }
        var former: GenerationManifest?
        for (directory, listed) in all.dropFirst(first) {
            let copy = try GenerationContents(listed, in: directory, environment: .onRealFileSystem())
            if let incompleteReason = copy.incompleteReason { warnings.append("CHANGES ARE MISSING in \(directory): \(incompleteReason)") }
            if let manifest = copy.manifest {
                try add(BackupGeneration(manifest, in: directory), after: exchange(&former, with: manifest))
            }
        }
        guard generations.isEmpty else { return }
        throw ExitFailure.configuration("\(path) has no complete restore point: wait for the follower, or copy its directory again")
    }

    /// Returns a time from which to read the logs so that they include the command's entries in all shards. Nil if no generation has the
    /// command's slot.
    package static func time(before name: CommandName, in path: String) throws -> UInt64? {
        let found: [(directory: String, entry: Entry, since: UInt64)] = try GenerationManifest.all(inCopy: path).compactMap {
            directory, manifest in
            let log = manifest.shard(with: name).map { manifest.log(of: $0, in: directory, .onRealFileSystem()) }
            return try log?.entry(at: name.slot).map { (directory, $0, manifest.since) }
        }
        guard let last = found.last else { return nil }
        // A restored cluster reuses slot numbers, so two generations may have different entries at the named slot.
        if let other = found.first(where: { $0.entry.stamp != last.entry.stamp }) {
            throw ExitFailure.configuration("\(other.directory) and \(last.directory) have different entries at \(name): name one of them")
        }
        let stamp = last.entry.stamp.rawValue
        let earliest = last.entry.command?.mutation.prepareRequest == nil ? .max : stamp - min(stamp, partsSpreadMilliseconds)
        return min(earliest, last.since + EntryWriteTimes.clockSkewMillisecondsMax)
    }

    private mutating func add(_ generation: BackupGeneration, after former: GenerationManifest?) throws {
        let manifest = generation.manifest
        let stretches = manifest.shards.map { shard in
            let same = former?.shards.first { $0.name == shard.name && $0.genesis == shard.genesis && $0.end >= shard.slot }
            let snapshot = BackupTable(
                path: GenerationManifest.tablePath(of: shard.name, in: generation.directory), environment: .onRealFileSystem())
            return LogStretch(
                shard: shard.name, genesis: shard.genesis, log: manifest.log(of: shard, in: generation.directory, .onRealFileSystem()),
                overlapEndSlot: former?.isAbandoned == true ? nil : same.map { Slot($0.end) }, snapshotSlot: Slot(shard.slot),
                copySnapshot: { table in
                    if shard.slot > 0 { try generation.checkSnapshot(of: shard) }
                    try generation.copySnapshot(of: shard, to: table, .onRealFileSystem())
                },
                stampBeforeLog: { shard.slot > 0 ? try snapshot.appliedPosition().stamp : .zero })
        }
        let isContinuation = former != nil && stretches.allSatisfy { $0.overlapEndSlot != nil || $0.log.slotBeforeFirstEntry == .none }
        generations.append(
            Generation(
                cluster: try generation.cluster(), stretches: stretches, times: manifest.since...manifest.until,
                isContinuation: isContinuation))
    }

    /// A message that says how far back the logs reach, and how to reach further.
    package var coverageMessage: String {
        var spans: [ClosedRange<UInt64>] = []
        for generation in generations {
            let first = (generation.isContinuation ? spans.popLast() : nil) ?? generation.times
            spans.append(first.lowerBound...max(first.upperBound, generation.times.upperBound))
        }
        let text = spans.map { "from \(TimeText.of($0.lowerBound)) to \(TimeText.of($0.upperBound))" }.joined(separator: ", and ")
        guard let oldestSkippedStartTime else {
            return "the backup's log reaches \(text); decree backup --follow keeps more with a longer --keep"
        }
        return "the backup's log was read \(text); an earlier --since reaches back to \(TimeText.of(oldestSkippedStartTime))"
    }
}
