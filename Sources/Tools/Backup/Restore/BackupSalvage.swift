import DecreeClusterFile
import DecreePaxos
import DecreeSharding
import DecreeStorage
import Foundation

/// What `decree restore --salvage` recovers from a plain backup, which is a directory or one file. The tables' hashes are ignored.
struct BackupSalvage {
    private typealias File = (shard: String, path: String, slot: TableSalvage.AppliedSlotHint)

    private(set) var clusterName: String
    /// The paths of the new tables, by shard name.
    private(set) var tables: [String: String] = [:]
    private(set) var salvageReport = SalvageReport()
    /// The shards that may already have been incomplete in the backup.
    private(set) var incompleteShards: [String] = []
    /// The backup's ACL users. Nil if they can't be recovered.
    private(set) var users: SavedUsers?

    init(_ path: String, for cluster: ClusterDescription, report: (String) -> Void, target: (_ shard: String) -> String) throws {
        clusterName = cluster.name
        var isDirectory: ObjCBool = false
        _ = FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory)
        let files = try isDirectory.boolValue ? readDirectory(path, cluster, report) : [readFile(path, cluster)]
        for (shard, file, slot) in files {
            let table = BackupTable(path: target(shard), environment: .onRealFileSystem())
            let owner = ReplicaOwner(backupOf: shard, in: clusterName)
            let outcome = try TableSalvage.run(from: DamagedTable(path: file), to: table.path, as: owner, slot: slot)
            tables[shard] = table.path
            salvageReport.losses[shard] = outcome.losses
            // Ignore unreadable users here: the restore warns later if the backup yields none.
            if !isDirectory.boolValue, let text = outcome.aclUsersJSON { users = try? SavedUsers(text: text, from: file) }
        }
        let hasKeys = try tables.values.contains {
            try BackupTable(path: $0, environment: .onRealFileSystem()).appliedPosition().keyCount > 0
        }
        guard hasKeys || salvageReport.losses.values.contains(where: { $0.isLostKeyCountExact && $0.lostKeys.count == 0 }) else {
            throw ExitFailure.inputOutput("\(path) has no key left to salvage: take another copy or backup")
        }
    }

    private mutating func readFile(_ path: String, _ cluster: ClusterDescription) throws -> File {
        let owner = try DamagedTable(path: path).owner
        clusterName = owner?.cluster ?? clusterName
        return ((cluster.shards.first { $0.name == owner?.shardName } ?? cluster.shards[0]).name, path, .atLeast(.none))
    }

    private mutating func readDirectory(_ path: String, _ cluster: ClusterDescription, _ report: (String) -> Void) throws -> [File] {
        if let manifest = try? BackupManifest.read(path) {
            manifest.warning.map(report)
            clusterName = manifest.cluster
            incompleteShards = manifest.incomplete ?? []
            users = try SavedUsers(backup: path)
            return manifest.shards.map { ($0.name, "\(path)/\($0.file)", .exactly(Slot($0.slot))) }
        }
        let names = try FileManager.default.contentsOfDirectory(atPath: path)
        let shards = names.filter { $0.hasSuffix(".sqlite") }.map { String($0.dropLast(".sqlite".count)) }.filter { !$0.contains(".") }
            .sorted()
        report("\(BackupManifest.name) can't be read, so SHARDS MAY BE MISSING: the backup has tables of \(shards.count)")
        incompleteShards = cluster.shards.map(\.name)
        if names.contains(SavedUsers.name) { users = try SavedUsers(in: path) }
        return shards.map { ($0, "\(path)/\($0).sqlite", .atLeast(.none)) }
    }
}

extension ReplicaOwner {
    /// A placeholder owner for a backup's table, which belongs to no node yet.
    init(backupOf shard: String, in cluster: String) {
        self.init(cluster: cluster, nodeName: "", node: NodeID(rawValue: 1), shardName: shard, shard: ShardID(name: shard))
    }
}
