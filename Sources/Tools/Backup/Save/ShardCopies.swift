import DecreeClusterFile
import DecreeNodeDirectory
package import DecreePaxos
import DecreeSQLite
import DecreeShardState
import DecreeSharding
package import DecreeStatus
package import DecreeStorage

/// Creates a backup's files, so that they have each cross-shard transaction entirely or not at all (docs/internals/backups.md). The cluster
/// keeps serving meanwhile.
package final class ShardCopies {
    package struct Copy {
        package let shard: StatusDocument.Shard
        /// The last slot that comes from the shard's log.
        package fileprivate(set) var cut: Slot
        /// The entries added after the cut, to decide the file's open transactions and finish its long commands.
        package fileprivate(set) var added: [SlottedEntry] = []

        package var slot: Slot { added.last?.slot ?? cut }
    }

    /// How often to fetch the logs during the copy. A node retains its log for only 30 s after a request, and only up to `log-bytes`.
    private static let fetchIntervalMilliseconds: Int64 = 1_000

    private let source: any BackupSource
    private let status: ClusterStatus
    private let endpoint: String
    private let environment: StorageEnvironment
    private let path: (_ shard: String) -> String
    private var logs: [String: LogDownload] = [:]
    private var lastFetchAt: Int64

    /// `status` is the cluster's status at the start of the backup. The node at `endpoint` is asked first. `path` gives each shard's file
    /// name. The files are not synced.
    package init(
        _ source: any BackupSource, _ status: ClusterStatus, endpoint: String, environment: StorageEnvironment,
        path: @escaping (_ shard: String) -> String
    ) {
        self.source = source
        self.status = status
        self.endpoint = endpoint
        self.environment = environment
        self.path = path
        lastFetchAt = source.milliseconds
    }

    /// Copies all shards. Without `needsLeaders`, a leaderless shard contributes what its replicas have. An error leaves no file behind.
    package func take(needsLeaders: Bool = true) throws -> [Copy] {
        defer { delete(["-log", "-wal", "-shm", "-journal"]) }
        do {
            // Without `needsLeaders`, ignore key moves: a move to a lost shard never ends. The files are still checked for consistency.
            let moved = needsLeaders ? try status.endedKeyMoves() : nil
            var copies = try copySnapshots()
            let ends = try fetchLogs(needsLeaders: needsLeaders)
            // Get the status now, before the slow roll-forward. A split or a merge after this moment can't affect the copied files.
            let last = try source.status()
            try requireNoKeyMoves(last, movedBefore: moved)
            try rollForward(&copies, ends, needsWhole: needsLeaders)
            // Check the files for splits and merges too, since only leaders report them, and a shard may have no leader right now.
            var transfers: [ShardID: KeyTransfers] = [:]
            for name in status.shardNames { transfers[ShardID(name: name)] = try table(name).keyTransfers() }
            if !CopiedKeyTransfers(transfers).areConsistent { try checkLostKeysExplainMismatch(last, needsLeaders: needsLeaders) }
            return copies
        } catch {
            delete([""])
            throw (error as? StorageError).map { ExitFailure($0) } ?? error
        }
    }

    private func delete(_ suffixes: [String]) {
        for name in status.shardNames { for suffix in suffixes { try? environment.fileSystem.delete(path(name) + suffix) } }
    }

    private func table(_ shard: String) -> BackupTable { BackupTable(path: path(shard), environment: environment) }

    // MARK: Snapshots

    /// Downloads all snapshots. Each file is verified while the next one is downloaded, so at most two checks run concurrently.
    private func copySnapshots() throws -> [Copy] {
        var copies: [Copy] = []
        var finishPrevious: () throws -> Void = {}
        for shard in status.shardsOfNewestMap {
            let download = SnapshotDownload(shard.name, of: status, askingFirst: endpoint, to: path(shard.name), source, environment) {
                if self.status.backupNeedsLogs { self.follow(shard.name, after: $0.slot, at: $0.node) }
            }
            let copied = try download.copy(meanwhile: fetchNewEntries)
            try finishPrevious()
            finishPrevious = { copies.append(Copy(shard: shard, cut: try download.finish(copied, meanwhile: self.fetchNewEntries).slot)) }
        }
        try finishPrevious()
        return copies
    }

    // MARK: Logs

    private func follow(_ shard: String, after slot: Slot, at node: String) {
        // Include the nodes that did not answer, since one may be back as the leader.
        let hosts = status.replicas(of: shard).map(\.node.client) + status.nodes.filter { $0.status == nil }.map(\.client)
        let log = BackupLog(path: path(shard) + "-log", after: slot, environment: environment)
        logs[shard] = LogDownload(shard, into: log, from: [node] + hosts.filter { $0 != node }, source)
    }

    private var downloads: [LogDownload] { status.shardNames.compactMap { logs[$0] } }

    /// Keeps fetching the logs. Otherwise, during a long copy, the nodes would compact the entries after the first snapshots.
    private func fetchNewEntries() throws {
        guard source.milliseconds >= lastFetchAt + Self.fetchIntervalMilliseconds else { return }
        for download in downloads { try download.fetchNewEntries() }
        lastFetchAt = source.milliseconds
    }

    /// Fetches each shard's log up to its current end. All snapshots have been taken by now, so each log includes every entry that another
    /// shard's snapshot depends on.
    private func fetchLogs(needsLeaders: Bool) throws -> [RollForward.Shard] {
        let ends: [Slot?] = try downloads.map { download in
            try fetchNewEntries()
            let leader = status.leader(of: download.shard)
            let end = try download.endSlot(askingFirst: status.nodes.first { $0.name == leader }?.client, retries: needsLeaders)
            guard end == nil, needsLeaders else { return end }
            throw ExitFailure.unavailable(
                "no leader of \(download.shard) says where its log ends (\(download.failureSummary)): start more than half of its nodes, "
                    + "or save what is left with --without-majority; if it has just been removed, run this again")
        }
        return try zip(downloads, ends).map { download, end in
            if let end {
                try download.fetch(through: end)
            } else {
                source.report("\(download.shard) has no leader: its last writes may be missing, also its parts of transactions")
                try download.fetchFromAll()
            }
            try fetchNewEntries()
            return RollForward.Shard(
                name: download.shard, table: table(download.shard), log: download.log, end: end ?? download.log.lastSlot)
        }
    }

    // MARK: Finishing

    private func requireNoKeyMoves(_ last: ClusterStatus, movedBefore moved: Set<String>?) throws(ExitFailure) {
        // Compare key ranges too: a shard that was added and removed meanwhile leaves a trace only in the other shards' ranges.
        let hasNewRange: Bool = !Set(last.shardsOfNewestMap.map { [$0.name, $0.keys] }).isSubset(
            of: status.shardsOfNewestMap.map { [$0.name, $0.keys] })
        if let moved, try !last.endedKeyMoves().isSubset(of: moved) {
            throw .unavailable("keys have moved between shards during the backup, or it began during an election: run this again")
        }
        guard !hasNewRange else { throw ClusterStatus.keysMovingFailure }
    }

    /// Handles files whose key ranges are inconsistent. Throws unless the cause is that the cluster itself has lost some keys.
    private func checkLostKeysExplainMismatch(_ last: ClusterStatus, needsLeaders: Bool) throws(ExitFailure) {
        guard let keys = status.unservedKeysMessage, keys == last.unservedKeysMessage, try status.endedKeyMoves() == last.endedKeyMoves()
        else {
            throw ClusterStatus.keysMovingFailure
        }
        if needsLeaders { throw .unavailable("\(keys): see decree status, or save what is left with --without-majority") }
        source.report("\(keys): the backup lacks them")
    }

    private func rollForward(_ copies: inout [Copy], _ shards: [RollForward.Shard], needsWhole: Bool) throws {
        let rollForward = try RollForward(shards)
        guard rollForward.cut.hasWholeTransactions || !needsWhole else {
            throw ExitFailure.inputOutput(
                "a snapshot has a transaction that another shard's log lacks: check decree status, and run this again")
        }
        let added = try rollForward.run()
        for (index, name) in copies.map(\.shard.name).enumerated() {
            guard let cut = rollForward.cut.slots[name] else { continue }
            copies[index].cut = Slot(cut)
            copies[index].added = added[name] ?? []
            source.report("\(name): with its log up to slot \(cut)")
        }
    }
}

extension ClusterStatus {
    /// Whether a backup must fetch the shards' logs, to complete the transactions across shards.
    var backupNeedsLogs: Bool { shardNames.count > 1 }

    fileprivate static let keysMovingFailure = ExitFailure.unavailable(
        "keys are moving from one shard to another, and copies of both would not fit together: run this again once decree apply has finished"
    )

    /// The splits and merges that have finished. Throws while keys are moving.
    fileprivate func endedKeyMoves() throws(ExitFailure) -> Set<String> {
        let moves: [(source: String, move: StatusDocument.KeyMove)] = nodes.flatMap { $0.status?.shards ?? [] }.flatMap { shard in
            (shard.keyMoves ?? []).map { (shard.name, $0) }
        }
        guard moves.allSatisfy(\.move.isOver) else { throw Self.keysMovingFailure }
        return Set(moves.map { "\($0.source) \($0.move.isMerge == true ? "into" : "to") \($0.move.shard)" })
    }
}
