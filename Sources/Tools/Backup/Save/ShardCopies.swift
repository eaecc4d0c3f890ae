import DecreeClusterFile
import DecreeNodeDirectory
package import DecreePaxos
import DecreeSQLite
import DecreeShardState
import DecreeSharding
package import DecreeStatus
package import DecreeStorage

/// Makes the files of a backup, so that they have each transaction across shards wholly or not at all (docs/internals/backups.md).
/// The cluster serves meanwhile.
package final class ShardCopies {
    package struct Copy {
        package let shard: StatusDocument.Shard
        /// The file has the shard's log up to here.
        package fileprivate(set) var cut: Slot
        /// The entries that have decided the file's open transactions and finished its long commands. They follow the cut.
        package fileprivate(set) var added: [SlottedEntry] = []

        package var slot: Slot { added.last?.slot ?? cut }
    }

    /// A node keeps its log for 30 s after a request, and only up to `log-bytes`.
    private static let keepUpMilliseconds: Int64 = 1_000

    private let source: any BackupSource
    private let status: ClusterStatus
    private let endpoint: String
    private let environment: StorageEnvironment
    private let path: (_ shard: String) -> String
    private var logs: [String: LogDownload] = [:]
    private var keptUpAt: Int64

    /// `status` is of the backup's beginning. The node at `endpoint` is asked first. Each shard's file is made at its `path`, and is not synced.
    package init(
        _ source: any BackupSource, _ status: ClusterStatus, endpoint: String, environment: StorageEnvironment,
        path: @escaping (_ shard: String) -> String
    ) {
        self.source = source
        self.status = status
        self.endpoint = endpoint
        self.environment = environment
        self.path = path
        keptUpAt = source.milliseconds
    }

    /// Unless it `needsLeaders`, a shard without one gives what its replicas have. After an error no file is left.
    package func take(needsLeaders: Bool = true) throws -> [Copy] {
        defer { delete(["-log", "-wal", "-shm", "-journal"]) }
        do {
            // A move to a lost shard never ends. The files show whether they fit together.
            let moved: Set<String>? = needsLeaders ? try status.endedKeyMoves() : nil
            var copies: [Copy] = try copySnapshots()
            let ends: [RollForward.Shard] = try fetchLogs(needsLeaders: needsLeaders)
            // The status comes before the long part: a later change can't be in the files.
            let last: ClusterStatus = try source.status()
            try check(last, movedBefore: moved)
            try rollForward(&copies, ends, needsWhole: needsLeaders)
            // Only leaders report splits, and a shard may have no leader right now. So the files are checked too.
            var transfers: [ShardID: KeyTransfers] = [:]
            for name in status.shardNames { transfers[ShardID(name: name)] = try table(name).keyTransfers() }
            if !CopiedSplits(transfers).fitTogether { try excuseLostKeys(last, needsLeaders: needsLeaders) }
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

    /// Each shard's file is checked while the next one is made and copied. At most two checks run at once.
    private func copySnapshots() throws -> [Copy] {
        var copies: [Copy] = []
        var finishPrevious: () throws -> Void = {}
        for shard in status.newestShards {
            let download = SnapshotDownload(shard.name, of: status, askingFirst: endpoint, to: path(shard.name), source, environment) {
                if self.status.backupNeedsLog(of: shard.name) { self.follow(shard.name, after: $0.slot, at: $0.node) }
            }
            let copied: SnapshotDownload.UncheckedCopy = try download.copy(meanwhile: keepUp)
            try finishPrevious()
            finishPrevious = { copies.append(Copy(shard: shard, cut: try download.finish(copied, meanwhile: self.keepUp).slot)) }
        }
        try finishPrevious()
        return copies
    }

    // MARK: Logs

    private func follow(_ shard: String, after slot: Slot, at node: String) {
        // A node that has not answered may be back, and lead.
        let hosts: [String] = status.replicas(of: shard).map(\.node.client) + status.nodes.filter { $0.status == nil }.map(\.client)
        let log = BackupLog(path: path(shard) + "-log", after: slot, environment: environment)
        logs[shard] = LogDownload(shard, into: log, from: [node] + hosts.filter { $0 != node }, source)
    }

    private var downloads: [LogDownload] { status.shardNames.compactMap { logs[$0] } }

    /// A long copy would otherwise outlast the logs behind its first snapshots.
    private func keepUp() throws {
        guard source.milliseconds >= keptUpAt + Self.keepUpMilliseconds else { return }
        for download in downloads { try download.keepUp() }
        keptUpAt = source.milliseconds
    }

    /// Fetches each shard's log up to its present end. All snapshots exist by now, so the ends lie behind all that any snapshot knows of another shard.
    private func fetchLogs(needsLeaders: Bool) throws -> [RollForward.Shard] {
        let ends: [Slot?] = try downloads.map { download in
            try keepUp()
            let leader: String? = status.leader(of: download.shard)
            let end: Slot? = try download.end(askingFirst: status.nodes.first { $0.name == leader }?.client, retries: needsLeaders)
            guard end == nil, needsLeaders else { return end }
            throw ExitFailure.unavailable(
                "no leader of \(download.shard) says where its log ends (\(download.problems)): start more than half of its nodes, "
                    + "or save what is left with --without-majority; if it has just been removed, run this again")
        }
        return try zip(downloads, ends).map { download, end in
            if let end {
                try download.fetch(through: end)
            } else {
                source.report("\(download.shard) has no leader: its last writes may be missing, also its parts of transactions")
                try download.fetchFromAll()
            }
            try keepUp()
            return RollForward.Shard(
                name: download.shard, table: table(download.shard), log: download.log, end: end ?? download.log.lastSlot)
        }
    }

    // MARK: Finishing

    private func check(_ last: ClusterStatus, movedBefore moved: Set<String>?) throws(ExitFailure) {
        // A shard that has come and gone meanwhile shows only in the ranges of the others.
        let hasNewRange: Bool = !Set(last.newestShards.map { [$0.name, $0.keys] }).isSubset(
            of: status.newestShards.map { [$0.name, $0.keys] })
        if let moved, try !last.endedKeyMoves().isSubset(of: moved) {
            throw .unavailable("keys have moved between shards during the backup, or it began during an election: run this again")
        }
        guard !hasNewRange else { throw ClusterStatus.keysAreMoving }
        guard status.shardNames.count > 1, let shard = status.shardNames.first(where: { logs[$0] == nil && last.takesTransactions($0) })
        else { return }
        throw .unavailable("\(shard) was upgraded during the backup, which may lack parts of its transactions: run this again")
    }

    /// The files of a cluster that has lost keys never fit together. Throws unless that explains it.
    private func excuseLostKeys(_ last: ClusterStatus, needsLeaders: Bool) throws(ExitFailure) {
        guard let keys = status.unservedKeys, keys == last.unservedKeys, try status.endedKeyMoves() == last.endedKeyMoves() else {
            throw ClusterStatus.keysAreMoving
        }
        if needsLeaders { throw .unavailable("\(keys): see decree status, or save what is left with --without-majority") }
        source.report("\(keys): the backup lacks them")
    }

    private func rollForward(_ copies: inout [Copy], _ shards: [RollForward.Shard], needsWhole: Bool) throws {
        let rollForward = try RollForward(shards)
        guard rollForward.cut.isWhole || !needsWhole else {
            throw ExitFailure.inputOutput(
                "a snapshot has a transaction that another shard's log lacks: check decree status, and run this again")
        }
        let added: [String: [SlottedEntry]] = try rollForward.run()
        for (index, name) in copies.map(\.shard.name).enumerated() {
            guard let cut = rollForward.cut.slots[name] else { continue }
            copies[index].cut = Slot(cut)
            copies[index].added = added[name] ?? []
            source.report("\(name): with its log up to slot \(cut)")
        }
    }
}

extension ClusterStatus {
    /// A release without `DECREE LOG` keeps its groups below the level of transactions across shards.
    func backupNeedsLog(of shard: String) -> Bool {
        let isNew: Bool = replicas(of: shard).allSatisfy { $0.node.status?.supportedFeatureLevel ?? 0 >= FeatureLevel.v3.rawValue }
        return shardNames.count > 1 && (isNew || takesTransactions(shard))
    }

    fileprivate func takesTransactions(_ shard: String) -> Bool {
        replicas(of: shard).contains { $0.replica.featureLevel ?? 0 >= FeatureLevel.v3.rawValue }
    }

    fileprivate static let keysAreMoving = ExitFailure.unavailable(
        "keys are moving from one shard to another, and copies of both would not fit together: run this again once decree apply has finished"
    )

    /// Names the splits and merges that have ended. Throws while keys are moving.
    fileprivate func endedKeyMoves() throws(ExitFailure) -> Set<String> {
        let moves: [(source: String, move: StatusDocument.KeyMove)] = nodes.flatMap { $0.status?.shards ?? [] }.flatMap { shard in
            (shard.keyMoves ?? []).map { (shard.name, $0) }
        }
        guard moves.allSatisfy(\.move.isOver) else { throw Self.keysAreMoving }
        return Set(moves.map { "\($0.source) \($0.move.isMerge == true ? "into" : "to") \($0.move.shard)" })
    }
}
