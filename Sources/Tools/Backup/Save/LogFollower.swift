import DecreeClusterFile
import DecreePaxos
import DecreeSQLite
import DecreeShardState
package import DecreeSharding
package import DecreeStatus
package import DecreeStorage

/// Maintains one generation of a continuous backup: it copies a snapshot of each shard, and then repeatedly fetches the new log entries
/// (docs/internals/backups.md, "Going back").
package final class LogFollower {
    package enum Progress: Hashable, Sendable {
        /// The generation has every write that was acknowledged before the round.
        case current
        case waiting(String)
        /// The generation can't continue, and a new one must start.
        case broken(String)
    }

    /// Returns the description of the cluster with this status, or nil if it is not available yet. A description that lacks any of the
    /// `followed` shards belongs to another cluster.
    package typealias ClusterDescriptionProvider = (ClusterStatus, _ followed: [String]) throws -> ClusterDescription?

    package let directory: String
    /// The manifest as of the last round of fetching. It is not written to disk until its `since` is set.
    package private(set) var manifest: GenerationManifest
    package private(set) var status: ClusterStatus
    /// Adds the cluster file and the users, which no shard's log has, to a round's manifest. Returns the reason if they are unavailable.
    var addClusterFileAndUsers: (inout GenerationManifest, ClusterStatus) throws -> String? = { _, _ in nil }
    /// The manifest on disk.
    package private(set) var writtenManifest: GenerationManifest?
    /// The last result of `addClusterFileAndUsers`. Kept so that the same message is not printed every second.
    private var lastReportedBlocker: String?
    private let source: any BackupSource
    private let environment: StorageEnvironment
    private let describeCluster: ClusterDescriptionProvider
    private let copyCount: () -> Int
    private var rounds: RoundFiles
    private var logs: [String: LogDownload] = [:]
    /// The logs of removed shards. They stay open, since reopening one lists the directory, as a tool that copies the backup would.
    private var removedShardLogs: [String: BackupLog] = [:]
    /// For each shard, the source's `connectionCount` when the nodes' log was last verified to match the backed-up log.
    private var connectionCountAtLastMatch: [String: Int] = [:]

    /// Continues `manifest`, or starts a generation in an empty directory. `copyCount` increases when a copy of the directory starts.
    package init(
        _ manifest: GenerationManifest?, in directory: String, _ source: any BackupSource, _ status: ClusterStatus,
        environment: StorageEnvironment,
        copyCount: @escaping () -> Int = { 0 }, describeCluster: @escaping ClusterDescriptionProvider
    ) {
        self.manifest = manifest ?? GenerationManifest(cluster: status.cluster, version: Version.text, round: 0)
        writtenManifest = manifest
        self.directory = directory
        self.source = source
        self.status = status
        self.environment = environment
        self.describeCluster = describeCluster
        self.copyCount = copyCount
        rounds = RoundFiles(in: directory, environment.fileSystem)
        for shard in self.manifest.shards where !self.manifest.removed.contains(shard.name) { follow(shard, at: nil) }
    }

    /// The total size of the logs that are still being fetched.
    var logByteCount: UInt64 { logs.values.reduce(0) { $0 + ((try? $1.log.segmentByteCount()) ?? 0) } }

    /// Downloads each shard's snapshot. Call this before a new generation's first round. It calls `meanwhile` about once a second.
    package func copySnapshots(askingFirst endpoint: String, meanwhile: () throws -> Void) throws {
        guard let cluster = try describeCluster(status, []) else { throw ExitFailure.unavailable("no node gives the cluster file") }
        manifest.removed = cluster.removedShards.map(\.name)
        var lastFetchAt = source.milliseconds
        func fetchNewEntries() throws {
            guard source.milliseconds >= lastFetchAt + 1_000 else { return }
            for name in logs.keys.sorted() { try logs[name]?.fetchNewEntries() }
            try meanwhile()
            lastFetchAt = source.milliseconds
        }
        for name in status.shardNames {
            if status.hasNotBootstrapped(name), cluster.shards.contains(where: { $0.name == name && ($0.source != nil || $0.isAdded) }) {
                add(name)
                continue
            }
            var shard = GenerationManifest.Shard(name: name, genesis: status.geneses(of: name).first)
            let path = GenerationManifest.tablePath(of: name, in: directory)
            let download = SnapshotDownload(name, of: status, askingFirst: endpoint, to: path + ".part", source, environment) {
                shard.slot = $0.slot.rawValue
                shard.end = $0.slot.rawValue
                self.follow(shard, at: $0.node)
            }
            _ = try download.run(meanwhile: fetchNewEntries)
            let table = BackupTable(path: path + ".part", environment: environment)
            try source.start { try table.eraseDeletedValues(keepingSessions: true) }.wait(meanwhile: fetchNewEntries)
            let (byteCount, hash): (UInt64, UInt64) = try table.measure()
            try environment.fileSystem.sync(path + ".part")
            try environment.fileSystem.rename(path + ".part", to: path)
            (shard.bytes, shard.hash) = (byteCount, hexadecimal(hash))
            shard.seal = try BackupTable(path: path, environment: environment).readFingerprint()
            manifest.shards.append(shard)
        }
    }

    /// Starts to back up a new shard's log from its first slot, without a snapshot.
    private func add(_ name: String) {
        manifest.shards.append(GenerationManifest.Shard(name: name))
        follow(GenerationManifest.Shard(name: name), at: nil)
    }

    /// Whether the shard has not started yet. Such a shard has acknowledged nothing, so a round need not wait for it.
    private func isWaitingToBegin(_ shard: GenerationManifest.Shard) -> Bool {
        shard.genesis == nil && shard.end == 0 && status.hasNotBootstrapped(shard.name)
    }

    /// Why a restore could not use the files, or nil. Checks only the snapshots' sizes, and the logs' first and last entries.
    func damageReason() -> String? {
        if let missing = manifest.missingSnapshotMessage(in: directory, environment.fileSystem) { return missing }
        for shard in manifest.shards {
            let log = logs[shard.name]?.log ?? removedShardLogs[shard.name] ?? manifest.log(of: shard, in: directory, environment)
            if logs[shard.name] == nil { removedShardLogs[shard.name] = log }
            do throws(StorageError) {
                try log.checkFirstAndLastEntry()
            } catch {
                if error.kind != .busy { return "\(error)" }
            }
        }
        return nil
    }

    private func follow(_ shard: GenerationManifest.Shard, at node: String?) {
        let hosts = status.hosts(of: shard.name)
        logs[shard.name] = LogDownload(
            shard.name, into: manifest.log(of: shard, in: directory, environment, copyCount: copyCount),
            from: hosts.filter { $0 == node } + hosts.filter { $0 != node }, source)
    }

    /// Fetches the new entries of all shards once. They are recorded only after a later status shows that they come from the same cluster,
    /// and that no unknown shard has started.
    package func round() throws -> Progress {
        let began = source.wallMilliseconds
        var progress: Progress = .current
        let unborn = manifest.shards.filter(isWaitingToBegin).map(\.name)
        for name in logs.keys.sorted() {
            guard let download = logs[name], status.shardNames.contains(name), !unborn.contains(name) else { continue }
            let own = try fetch(download)
            if case .broken = progress { continue }
            if own != .current { progress = own }
        }
        let asked = status.shardNames
        status = try source.status()
        guard status.cluster == manifest.cluster else { return .broken("the nodes are of cluster \(status.cluster) now") }
        for shard in manifest.shards where status.geneses(of: shard.name).contains(where: { $0 != shard.genesis ?? $0 }) {
            return .broken("\(shard.name) has been restored or recovered")
        }
        for shard in writtenManifest?.shards ?? [] {
            guard let isLost = try hasLostLastEntry(of: shard) else { return .waiting("no node gives slot \(shard.end) of \(shard.name)") }
            guard isLost else { continue }
            manifest = writtenManifest ?? manifest
            manifest.isAbandoned = true
            try save()
            return .broken("\(shard.name) runs from older files, without the entry that it had at slot \(shard.end)")
        }
        let followed = manifest.shards.map(\.name)
        guard let cluster = try describeCluster(status, followed) else { return .waiting("no node gives the cluster file") }
        guard cluster.listsShards(of: followed) else { return .broken("the cluster has been restored into other shards") }
        if let name = try recordRemovedShards(of: cluster) { return .broken("\(name) was removed before its log had been fetched") }
        let new = status.shardNames.filter { logs[$0] == nil && !manifest.removed.contains($0) }
        new.forEach(add)
        guard new.isEmpty, logs.keys.allSatisfy(asked.contains) else { return .waiting("the shards have changed") }
        for (index, shard) in manifest.shards.enumerated() where !isWaitingToBegin(shard) {
            if progress == .current, unborn.contains(shard.name) {
                progress = .waiting("the new shard \(shard.name) does not serve its log yet")
            }
            guard let genesis = status.geneses(of: shard.name).first, let log = logs[shard.name]?.log else {
                if progress == .current, logs[shard.name] != nil { progress = .waiting("no replica of \(shard.name) answers") }
                continue
            }
            manifest.shards[index].genesis = genesis
            try recordLogEnd(log, at: index)
        }
        let blocker = try addClusterFileAndUsers(&manifest, status)
        if progress == .current {
            if manifest.since == 0 { manifest.since = began }
            manifest.until = max(began, manifest.since)
        }
        if manifest.since > 0 { try save() }
        if let blocker, blocker != lastReportedBlocker { source.report(blocker) }
        lastReportedBlocker = blocker
        return progress
    }

    /// Whether the cluster has lost the last entry that was backed up for `shard`, as happens if its nodes restart from older files. Nil if
    /// that is unknown, in which case new entries must not be recorded yet.
    private func hasLostLastEntry(of shard: GenerationManifest.Shard) throws -> Bool? {
        if status.hasLost(slot: shard.end, of: shard.name) { return true }
        let end = Slot(shard.end)
        let connectionCount = source.connectionCount
        guard shard.end > 0, connectionCountAtLastMatch[shard.name] != connectionCount, status.shardNames.contains(shard.name),
            let download = logs[shard.name]
        else { return false }
        if let chosen = try download.chosenEntry(at: end) {
            // Read errors are ignored here, since `damageReason` finds them.
            if let own = try? download.log.entry(at: end), own != chosen { return true }
            let table = BackupTable(path: GenerationManifest.tablePath(of: shard.name, in: directory), environment: environment)
            if shard.end == shard.slot, let stamp = try? table.appliedPosition().stamp, stamp != chosen.stamp { return true }
        } else if !download.hasCompacted(through: end) {
            return download.log.lastSlot > end ? nil : false
        }
        connectionCountAtLastMatch[shard.name] = connectionCount
        return false
    }

    private func save() throws {
        guard manifest != writtenManifest else { return }
        if let former = manifest.round {
            manifest.round = former + 1
            try rounds.append(manifest, number: former + 1, copyCount: copyCount)
        }
        if writtenManifest == nil || manifest.round == nil { try manifest.write(in: directory, environment.fileSystem) }
        writtenManifest = manifest
    }

    /// Adds the entries fetched since the last round to the manifest.
    private func recordLogEnd(_ log: BackupLog, at index: Int) throws(StorageError) {
        let first = Slot(manifest.shards[index].end).next
        if first <= log.lastSlot, log.lastStamp.rawValue > source.wallMilliseconds + EntryWriteTimes.clockSkewMillisecondsMax {
            try log.addStampCorrection(
                EntryWriteTimes.FutureStampCorrection(
                    correctedSlots: first...log.lastSlot, correctedUnixMilliseconds: min(manifest.until, source.wallMilliseconds)))
        }
        manifest.shards[index].end = log.lastSlot.rawValue
    }

    private func fetch(_ download: LogDownload) throws -> Progress {
        download.setNodes(status.hosts(of: download.shard))
        let end = try download.endSlot(askingFirst: status.hosts(of: download.shard).first, retries: false)
        try download.fetchNewEntries()
        if download.log.lastSlot < end ?? Slot(.max) { try download.fetchFromAll() }
        guard let end else { return .waiting("\(download.shard) has no leader") }
        guard download.log.lastSlot < end else { return .current }
        guard download.isNextEntryCompacted else { return .waiting("no node gives the end of the log of \(download.shard)") }
        return .broken(
            "no node has slot \(download.log.lastSlot.next) of \(download.shard) any more; a larger log-slots allows longer pauses")
    }

    /// Records the cluster's removed shards in the manifest. If the backup may lack writes of one, stops and returns that shard's name.
    private func recordRemovedShards(of cluster: ClusterDescription) throws -> String? {
        for shard in cluster.removedShards where !manifest.removed.contains(shard.name) {
            var isEmptied = shard.isSplitCancelled
            if let index = manifest.shards.firstIndex(where: { $0.name == shard.name }), let log = logs[shard.name]?.log {
                let own = manifest.shards[index]
                let table = BackupTable(path: GenerationManifest.tablePath(of: own.name, in: directory), environment: environment)
                let steps = try KeyMoveLog(log, before: own.slot == 0 ? KeyTransfers() : try table.keyTransfers())
                isEmptied = isEmptied || steps.hasMerged
                if isEmptied { try recordLogEnd(log, at: index) }
            }
            guard isEmptied else { return shard.name }
            manifest.removed.append(shard.name)
            logs[shard.name] = nil
        }
        return nil
    }
}

extension ClusterStatus {
    func geneses(of shard: String) -> [String] { replicas(of: shard).compactMap(\.replica.genesis) }

    /// Whether the shard lost a chosen slot. That happens only if its nodes run from older copies of their directories.
    fileprivate func hasLost(slot: UInt64, of shard: String) -> Bool {
        guard let leader = leader(of: shard), let own = replica(of: shard, on: leader), own.voters.allSatisfy(hasAnswered) else {
            return false
        }
        return replicas(of: shard).allSatisfy { max($0.replica.lastSlot, $0.replica.chosenUpTo) < slot }
    }

    /// Whether the shard can't have chosen anything yet. A replica that has not bootstrapped does not vote.
    func hasNotBootstrapped(_ shard: String) -> Bool {
        let own = replicas(of: shard).map(\.replica)
        return own.allSatisfy { $0.genesis == nil } && 2 * own.count { $0.role == "unborn" } >= max(own.first?.nodes?.count ?? .max, 1)
    }

    /// The client addresses of the shard's replicas, leader first.
    func hosts(of shard: String) -> [String] {
        let all = replicas(of: shard)
        return (all.filter { $0.replica.role == "leader" } + all.filter { $0.replica.role != "leader" }).map(\.node.client)
    }
}

extension ClusterDescription {
    func listsShards(of names: [String]) -> Bool { Set((shards + removedShards).map(\.name)).isSuperset(of: names) }
}
