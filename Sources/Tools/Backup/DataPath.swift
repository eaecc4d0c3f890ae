import DecreeClient
package import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import Foundation

/// Classifies a path that a user passed to a tool. All tools that read files use this.
package enum DataPath: Hashable {
    /// A node's directory. The node may be running.
    case node(String)
    /// A replica's directory. A path to one of its files maps to this too, since no single file has all writes.
    case replica(String)
    /// The directory of a plain backup, which may lack files.
    case backup(String)
    /// The directory of a continuous backup, or of one of its generations.
    case continuousBackup(String)
    /// A single table file that is usable without other files. `caveat` warns of what it may lack.
    case file(String, caveat: String?)
    /// A single table file whose latest writes are in separate log files, which the tools can't pair with it.
    case tableWithoutLog(String)

    package init(_ given: String) throws(ExitFailure) {
        let path = given.count > 1 && given.hasSuffix("/") ? String(given.dropLast()) : given
        self = try mapToExitFailure {
            guard !path.isEmpty, try FileLookup.exists(path) else {
                throw ExitFailure.configuration("\(given) is not there: name the directory of a node, or what decree backup has made")
            }
            return try FileLookup.exists(path + "/") ? Self.directory(path) : Self.file(path)
        }
    }

    private static func directory(_ path: String) throws -> DataPath {
        let names = try FileLookup.names(in: path)
        if names.contains(ClusterDescription.mapName) || UnfinishedRestoreMarker.exists(in: path) { return .node(path) }
        if names.contains(where: { $0 == GenerationManifest.name || GenerationManifest.isGeneration($0) }) {
            return .continuousBackup(path)
        }
        if names.contains(BackupManifest.name) { return .backup(path) }
        if ReplicaPaths.isReplica(path) { return .replica(path) }
        if (try? ReplicaPaths.all(in: path)) != nil { return .node(path) }
        if names.contains(where: { $0.contains(".sqlite") }) { return .backup(path) }
        // A renamed generation is recognized by its manifest. Treat any other folder as a node's, so the error says that it has no replica.
        return try GenerationManifest.all(in: path).isEmpty ? .node(path) : .continuousBackup(path)
    }

    private static func file(_ given: String) throws -> DataPath {
        // SQLite looks for the `-wal` beside the link's target.
        let isLink = (try? FileManager.default.destinationOfSymbolicLink(atPath: given)) != nil
        let path = isLink ? URL(fileURLWithPath: given).resolvingSymlinksInPath().path : given
        let name = (path as NSString).lastPathComponent
        let folder = parent(of: path)
        let manifest = try? BackupManifest.read(folder)
        let isFollowed = FileLookup.mayExist("\(folder)/\(GenerationManifest.name)")
        let isInReplica = manifest == nil && !isFollowed && ReplicaPaths.hasLedger(folder)
        if isInReplica, isCurrentFile(name, ofReplica: folder) { return .replica(folder) }
        try TarReader.refuseArchive(at: path)
        let header = try SQLiteFileHeader(path: path)
        switch header.kind {
        case .ledger: throw ExitFailure.usage("\(given) is a copy of a ledger, which only sqlite3 reads: name the directory of its node")
        case .nonDecreeDatabase:
            throw ExitFailure.inputOutput("\(given) is an SQLite file of another program: name a node's directory, or a backup")
        case .unknown where !name.contains(".sqlite") && (manifest != nil || isFollowed || FileLookup.mayExist("\(folder)/LOCK")):
            throw ExitFailure.usage("\(given) is only a part of \(folder): name that directory")
        case .table, .unknown: break
        }
        let hasFrames = try StorageEnvironment.onRealFileSystem().fileSystem.byteCount(of: path + "-wal") ?? 0 > 0
        if isFollowed || isInReplica || hasFrames || name.hasSuffix(".part") { return .tableWithoutLog(path) }
        if let shards = manifest?.shards, shards.count > 1, shards.contains(where: { $0.file == name }) {
            return .file(path, caveat: "\(given) has only one of the \(shards.count) shards of \(folder)")
        }
        // WAL mode alone does not identify a node's table, since `VACUUM INTO` turns it off in its copy.
        let isNodesTable = header.usesWAL || manifest == nil && (try? StoredTable(path: path))?.hasMemberList == false
        return .file(path, caveat: isNodesTable ? "\(given) is a copy of a node's table, and may lack its last writes" : nil)
    }

    /// Whether the file is the replica's ledger or current table. An older table, or one beside a damaged ledger, is read as a single file.
    private static func isCurrentFile(_ name: String, ofReplica folder: String) -> Bool {
        guard name.hasPrefix("table") else { return name.hasPrefix("ledger.sqlite") }
        guard let current = try? StoredReplica(directory: folder).tablePath else { return false }
        return name == "table.sqlite" || "\(folder)/\(name)".hasPrefix(current)
    }

    private static func parent(of path: String) -> String {
        if [".", ".."].contains((path as NSString).lastPathComponent) { return path + "/.." }
        let parent = (path as NSString).deletingLastPathComponent
        return parent.isEmpty ? "." : parent
    }

    /// The node directory of a replica. Its `LOCK` says whether the node is running.
    package static func node(ofReplica path: String) -> String {
        let folder = parent(of: path)
        return URL(fileURLWithPath: folder).standardized.lastPathComponent == ClusterDescription.mapName ? parent(of: folder) : folder
    }

    /// For a single table, a warning about what it lacks.
    package var warning: String? {
        switch self {
        case .file(_, let caveat): caveat
        case .tableWithoutLog(let path): "\(path) lacks the writes that are still in its log"
        case .node, .replica, .backup, .continuousBackup: nil
        }
    }

    /// The replicas in a node's directory. Skips manual copies, such as `shard1.bak`, with a warning.
    package static func replicas(ofNode path: String) throws(ExitFailure) -> [String] {
        let held = ReplicaMembershipMarkers(in: path)
        let all = try ReplicaPaths.all(in: path)
        var taken = Set(all.map { ($0 as NSString).lastPathComponent })
        return all.filter { directory in
            let name = (directory as NSString).lastPathComponent
            guard !held.contains(name) else { return true }
            let shard = (try? StoredReplica(directory: directory).owner.shardName) ?? String(name.prefix { $0 != "." })
            guard shard != name, !taken.insert(shard).inserted else { return true }
            printWarning("\(directory) is left out: it is a second copy of \(shard)")
            return false
        }
    }
}
