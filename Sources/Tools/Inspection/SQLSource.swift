import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import Foundation

/// The tables at the path given to `decree sql`.
struct SQLSource {
    struct Shard {
        let name: String
        let path: String
        /// The replica that owns the table. Nil for a backup's table.
        let replica: StoredReplica?
        /// The file's entry in `backup.json`.
        var manifestEntry: BackupManifest.Shard?
    }

    let path: String
    private var backupShards: [Shard] = []
    /// The directories of a node's replicas. A ledger is opened only if a query needs its shard.
    private var directories: [String] = []
    private(set) var isRunning: Bool = false
    /// The cluster's description. Nil unless the path is a node's directory that records which shards exist.
    private(set) var cluster: ClusterDescription?

    /// The restored tables. Nil unless the source was restored to a point in time.
    private(set) var restoredTables: PastTables?
    /// The directory of the generation that was restored. Nil unless the source is a continuous backup.
    private(set) var generation: String?

    init(_ path: String, at point: RestorePoint = .end, _ scratch: SQLScratch) throws {
        self.path = path
        let kind = try DataPath(path)
        switch kind {
        case _ where point != .end, .continuousBackup: try restoreToPoint(at: point, scratch)
        case .file(let file, _), .tableWithoutLog(let file):
            backupShards = [Shard(name: try StoredTable(path: file).owner.shardName, path: file, replica: nil)]
            kind.warning.map(printWarning)
        case .backup(let directory): try readBackup(directory)
        case .node(let directory): try readNode(directory, isReplica: false)
        case .replica(let directory): try readNode(directory, isReplica: true)
        }
    }

    private mutating func restoreToPoint(at point: RestorePoint, _ scratch: SQLScratch) throws {
        let source = try RestoreSource([path], point: point)
        let directory = try scratch.path()
        try OutputFile.makeDirectories(directory)
        let tables = try source.tables(in: directory, report: printWarning)
        backupShards = tables.paths.sorted { $0.key < $1.key }.map { Shard(name: $0, path: $1, replica: nil) }
        restoredTables = tables
        generation = source.generationDirectory
    }

    private mutating func readBackup(_ path: String) throws {
        let manifest = try BackupManifest.read(path)
        manifest.warning.map(printWarning)
        for shard in manifest.shards {
            // Skip an unreadable file here, so that only the queries that need it fail.
            guard let table = try? StoredTable(path: "\(path)/\(shard.file)"), table.appliedUpTo != Slot(shard.slot) else { continue }
            throw ExitFailure.inputOutput("\(table.path) is not the file that was backed up: take another copy or backup")
        }
        backupShards = manifest.shards.map { Shard(name: $0.name, path: "\(path)/\($0.file)", replica: nil, manifestEntry: $0) }
    }

    private mutating func readNode(_ path: String, isReplica: Bool) throws {
        guard !UnfinishedRestoreMarker.exists(in: path) else {
            throw ExitFailure.configuration(UnfinishedRestoreMarker.errorMessage(path))
        }
        do throws(StorageError) { try NodeDirectoryLock(reading: isReplica ? DataPath.node(ofReplica: path) : path).release() } catch {
            isRunning = error.kind == .inUse
        }
        directories = try isReplica ? [path] : DataPath.replicas(ofNode: path)
        if !isReplica {
            cluster =
                try MapCopy.read(path)?.map.rows.cluster(source: "the map")
                ?? (try? ParsedFile(path: "\(path)/\(SavedClusterFile.name)"))?.cluster
        }
    }

    /// The shards with and without keys. Witnesses have none, and neither do replicas that have received nothing yet.
    func shards() throws -> (withKeys: [Shard], withoutKeys: [String]) {
        let removed = cluster?.removedShards.map(\.name) ?? []
        let replicas: [StoredReplica] = try directories.map { try replica(in: $0) }.filter {
            !removed.contains($0.owner.shardName)
        }
        return (backupShards + replicas.compactMap(Self.shard), replicas.filter { !$0.holdsShardData }.map(\.owner.shardName))
    }

    /// The shard that owns this key according to the node's map, if it has a table here.
    func owner(of key: [UInt8]) throws -> Shard? {
        guard let name = cluster?.owners.first(where: { KeyBounds($0.keys).contains(key) })?.name,
            let directory = directories.first(where: { $0.hasSuffix("/\(name)") })
        else { return nil }
        return Self.shard(of: try replica(in: directory))
    }

    private func replica(in directory: String) throws(StorageError) -> StoredReplica {
        try isRunning ? StoredReplica(directory: directory) : StoredReplica(stopped: directory)
    }

    private static func shard(of replica: StoredReplica) -> Shard? {
        replica.holdsShardData ? Shard(name: replica.owner.shardName, path: replica.tablePath, replica: replica) : nil
    }

    /// Returns the shards whose keys are not all in these tables. The keys of an unfinished split count as present if the source shard's
    /// table is here. Nil if no map says which shards exist.
    func missingShards(_ transfers: [String: KeyTransfers]) -> [String]? {
        guard let cluster else { return nil }
        let held: [KeyBounds] = KeyOwnership(transfers).ranges.flatMap { (name, ranges) -> [KeyBounds] in
            guard transfers[name]?.initialTransfer == nil else { return ranges }
            // A table that has not recorded its key range yet claims all keys, so use its initial range from the map instead.
            return cluster.shards.filter { $0.name == name && $0.source == nil }.map { KeyBounds(cluster.history.initialRange(of: $0)) }
        }
        return cluster.owners.filter { shard in
            !held.reduce([KeyBounds(shard.keys)]) { rest, range in rest.flatMap { $0.subtracting(range) } }.isEmpty
        }.map(\.name)
    }
}
