import DecreeClient
import DecreeClusterFile
import DecreePaxos
package import DecreeSQLite
import DecreeSharding
package import DecreeStorage

/// One generation of `decree backup --follow`, as a restore reads it.
package struct BackupGeneration: Sendable {
    package let directory: String
    let manifest: GenerationManifest
    /// Notes for the operator on why this generation was chosen.
    private(set) var notes: [String] = []
    private(set) var readLock: GenerationReadLock?

    package init(_ manifest: GenerationManifest, in directory: String) {
        self.manifest = manifest
        self.directory = directory
    }

    /// Returns the newest generation in `path` that covers the restore point. Nil if `path` is not a continuous backup. With `salvages`, a
    /// damaged log or a truncated snapshot is tolerated.
    static func find(_ point: RestorePoint, in path: String, salvages: Bool = false) throws -> BackupGeneration? {
        // Look for an intact generation before salvaging, since a copy of a running backup often has only its newest snapshot truncated.
        if salvages, let whole = try? find(point, in: path) { return whole }
        let listed = try GenerationManifest.all(inCopy: path)
        let unlisted = GenerationManifest.generations(in: path).filter { !listed.map(\.directory).contains($0) }
        guard !listed.isEmpty else {
            guard let first = unlisted.first else { return nil }
            throw ExitFailure.configuration("\(first) has no complete restore point: wait for the follower, or copy its directory again")
        }
        var all: [BackupGeneration] = []
        var notes: [String] = []
        for (directory, manifest) in listed.reversed() {
            if point == .end, all.contains(where: { notes.isEmpty || $0.manifest.until >= manifest.until }) { break }
            // Don't read a generation that can't contain the point. That takes time, and the running backup may delete it meanwhile.
            guard manifest.mayContain(point) else {
                all.insert(BackupGeneration(manifest, in: directory), at: 0)
                continue
            }
            let readLock = GenerationReadLock(directory)
            let rounds = RoundFiles(in: directory, StorageEnvironment.onRealFileSystem().fileSystem)
            if point == .end, !salvages, let damaged = try rounds.damagedPaths(after: manifest.round ?? 0).first {
                throw ExitFailure.inputOutput(
                    "\(damaged) has a damaged line; --until \(TimeText.of(manifest.until)) does without it")
            }
            let copy = try GenerationContents(manifest, in: directory, environment: .onRealFileSystem(), salvages: salvages)
            if let held = copy.manifest {
                all.insert(BackupGeneration(held, in: directory), at: 0)
                all[0].readLock = readLock
            }
            guard let incompleteReason = copy.incompleteReason else { continue }
            let time = copy.manifest.map { TimeText.of($0.until) }
            guard !copy.isDamaged || point != .end || salvages else {
                throw ExitFailure.inputOutput(
                    "\(incompleteReason); --until \(time ?? "with an instant of an earlier generation") does without it")
            }
            let reach: String =
                time.map { "is complete only up to \($0), not \(TimeText.of(manifest.until))" } ?? "has no complete restore point"
            notes.append("\(directory) \(reach): \(incompleteReason)")
        }
        guard let newest = all.max(by: { $0.manifest.until < $1.manifest.until }) else {
            throw ExitFailure.inputOutput("\(notes[0]); if this is a copy, copy the follower's directory again")
        }
        var found = point == .end ? newest : try chooseGeneration(point, among: all, in: path)
        for (former, next) in zip(listed.prefix { $0.directory != found.directory }, listed.dropFirst()) where point == .end {
            let overlaps = former.manifest.since...former.manifest.until ~= next.manifest.since
            guard !overlaps, !next.manifest.continues(former.manifest) else { continue }
            notes.append(
                "THE CLUSTER HAS BEGUN AGAIN after \(TimeText.of(former.manifest.until)), empty or restored, and this restores the later one: "
                    + "for the keys of the earlier one, use --from \(former.directory)")
        }
        found.notes +=
            notes + unlisted.filter(GenerationManifest.isTruncated).map { "\($0) is left out: its \(GenerationManifest.name) is cut short" }
        return found
    }

    private static func chooseGeneration(_ point: RestorePoint, among all: [BackupGeneration], in path: String) throws -> BackupGeneration {
        let reaching = try all.filter { try $0.coversPoint(point) }
        let flushing = try reaching.filter { try $0.entry(at: point)?.row.entry.flush != nil }
        if case let candidates = flushing.isEmpty ? reaching : flushing, var newest = candidates.last {
            // A restored cluster reuses slot numbers, so two generations may have different entries at the named slot.
            if let other = try candidates.first(where: {
                try $0.entry(at: point)?.row.entry.stamp != newest.entry(at: point)?.row.entry.stamp
            }) {
                throw ExitFailure.configuration(
                    "\(other.directory) and \(newest.directory) have different entries at that slot: name one of them")
            }
            for other in reaching where !candidates.contains(where: { $0.directory == other.directory }) {
                newest.notes.append("THIS IS THE FLUSH in \(newest.directory): for the other entry at that slot, name \(other.directory)")
            }
            return newest
        }
        var spans: [ClosedRange<UInt64>] = []
        for manifest in all.map(\.manifest) {
            let former = spans.last?.contains(manifest.since) == true ? spans.popLast() : nil
            spans.append((former?.lowerBound ?? manifest.since)...max(manifest.until, former?.upperBound ?? 0))
        }
        let times = spans.map { "from \(TimeText.of($0.lowerBound)) to \(TimeText.of($0.upperBound))" }.joined(separator: ", and ")
        guard case .until(let time) = point else {
            throw ExitFailure.configuration("\(path) has no such entry: write SHARD:SLOT as the node's log says it; it reaches \(times)")
        }
        throw ExitFailure.configuration("\(path) does not reach \(TimeText.of(time)), only \(times)")
    }

    private func coversPoint(_ point: RestorePoint) throws -> Bool {
        switch point {
        case .end: return true
        case .until(let time): return manifest.since...manifest.until ~= time
        case .before:
            return try entry(at: point).map { try $0.log.entryWriteTimes().estimatedUnixMilliseconds(of: $0.row) >= manifest.since }
                ?? false
        }
    }

    /// Returns the entry that `--before` names, and the log that has it. Nil if it is not in this generation.
    private func entry(at point: RestorePoint) throws(StorageError) -> (row: SlottedEntry, log: BackupLog)? {
        guard case .before(let name) = point, let shard = manifest.shard(with: name) else { return nil }
        let log = manifest.log(of: shard, in: directory, .onRealFileSystem())
        return try log.entry(at: name.slot).map { (SlottedEntry(slot: name.slot, entry: $0), log) }
    }

    /// Verifies the snapshots, which reads all of them in full.
    func checkFiles() throws(ExitFailure) { for shard in manifest.shards where shard.slot > 0 { try checkSnapshot(of: shard) } }

    func checkSnapshot(of shard: GenerationManifest.Shard) throws(ExitFailure) {
        let path = GenerationManifest.tablePath(of: shard.name, in: directory)
        try BackupManifest.requireUnchangedTable(path, bytes: shard.bytes, hash: shard.hash, shard.seal, listedIn: GenerationManifest.name)
    }

    /// Copies each shard's snapshot to its `path`, and pairs it with its log.
    package func shards(environment: StorageEnvironment, path: (_ shard: String) -> String) throws(StorageError) -> [TableWithLog] {
        try manifest.shards.map { (shard) throws(StorageError) in
            let table = BackupTable(path: path(shard.name), environment: environment)
            try copySnapshot(of: shard, to: table, environment)
            return try tableWithLog(shard, table, environment)
        }
    }

    func copySnapshot(of shard: GenerationManifest.Shard, to table: BackupTable, _ environment: StorageEnvironment) throws(StorageError) {
        guard shard.slot > 0 else { return try table.makeEmpty(for: ReplicaOwner(backupOf: shard.name, in: manifest.cluster)) }
        try environment.fileSystem.delete(table.path)
        try environment.fileSystem.copy(GenerationManifest.tablePath(of: shard.name, in: directory), to: table.path)
    }

    /// The cluster as the generation's cluster file describes it. Nil if there is no such file.
    func cluster() throws(ExitFailure) -> ClusterDescription? {
        let path = "\(directory)/\(SavedClusterFile.name)"
        if let text = manifest.clusterFile { return try ParsedFile(text: text, name: path).cluster }
        return FileLookup.mayExist(path) ? try ParsedFile(path: path).cluster : nil
    }

    /// Like `shards`, but each table gets only the intact rows of its snapshot.
    func salvagedShards(found: inout SalvageReport, path: (_ shard: String) -> String) throws -> [TableWithLog] {
        try manifest.shards.map { shard in
            let table = BackupTable(path: path(shard.name), environment: .onRealFileSystem())
            let owner = ReplicaOwner(backupOf: shard.name, in: manifest.cluster)
            if shard.slot == 0 {
                try table.makeEmpty(for: owner)
                found.losses[shard.name] = TableLosses()
            } else {
                let source = try DamagedTable(path: GenerationManifest.tablePath(of: shard.name, in: directory))
                found.losses[shard.name] = try TableSalvage.run(from: source, to: table.path, as: owner, slot: .exactly(Slot(shard.slot)))
                    .losses
            }
            return try tableWithLog(shard, table, .onRealFileSystem())
        }
    }

    private func tableWithLog(_ shard: GenerationManifest.Shard, _ table: BackupTable, _ environment: StorageEnvironment)
        throws(StorageError)
        -> TableWithLog
    {
        let log = manifest.log(of: shard, in: directory, environment)
        return try TableWithLog(name: shard.name, table: table, log: log, takenBy: manifest.since, followedUntil: manifest.until)
    }
}
