package import DecreeClusterFile
package import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
package import DecreeSharding
import DecreeStorage
import Foundation

/// Checks that a backup is complete, before a node's directory is created from it. The backup must have the cluster file's shards.
package struct RestorePlan: Hashable, Sendable {
    package struct ShardFile: Hashable, Sendable {
        package let shard: ShardDescription
        package let path: String
        package let slot: Slot
        /// The file's entry in `backup.json`. Nil for a single-file backup, which has no manifest.
        fileprivate let manifestEntry: BackupManifest.Shard?
    }

    /// The shards with a replica on this node, in the cluster's order.
    package let items: [ShardFile]
    /// Warnings for the operator, which do not prevent the restore.
    package let notes: [String]

    /// Whether the backup has the same shards as the cluster file. If not, its keys must be resharded.
    package static func hasSameShards(_ path: String, _ cluster: ClusterDescription) throws(ExitFailure) -> Bool {
        if let file = try singleFile(path) {
            return cluster.shards.map(\.name) == [file.owner.shardName] && !disagreesOnRemovedShards(than: cluster) { _ in path }
        }
        return Set(try BackupManifest.read(path).shards.map { [$0.name, $0.keys] }) == Set(cluster.shards.map { [$0.name, $0.keys.text] })
            && !disagreesOnRemovedShards(than: cluster) { "\(path)/\($0).sqlite" }
    }

    /// Whether the tables and `cluster` list different removed shards. False if a table is damaged, or has handed over some of its shard's
    /// keys, since the restore refuses such a table later anyway.
    private static func disagreesOnRemovedShards(than cluster: ClusterDescription, path: (_ shard: String) -> String) -> Bool {
        var transfers: [String: KeyTransfers] = [:]
        for shard in cluster.shards {
            guard let own = try? StoredTable(path: path(shard.name)).keyTransfers, own.rangeAlreadyHandedOver(of: shard) == nil else {
                return false
            }
            transfers[shard.name] = own
        }
        return !KeyOwnership(transfers).agreeOnRemovedShards(with: cluster)
    }

    /// Verifies all tables, which reads them in full. Returns the name of the backup's cluster, and the tables' paths by shard name.
    static func checkedTables(of path: String, report: (String) -> Void) throws(ExitFailure) -> (String, [String: String]) {
        if let file = try singleFile(path) { return (file.owner.cluster, [file.owner.shardName: path]) }
        let manifest = try BackupManifest.read(path)
        manifest.warning.map(report)
        for shard in manifest.shards { try check("\(path)/\(shard.file)", shard) }
        return (manifest.cluster, Dictionary(manifest.shards.map { ($0.name, "\(path)/\($0.file)") }) { $1 })
    }

    /// Plans the restore, without reading any file in full. `path` is a directory or a single file, for which `hasSameShards` must be true.
    package init(backup path: String, cluster: ClusterDescription, node: NodeID) throws(ExitFailure) {
        let name: String
        var notes: [String] = []
        if let file = try Self.singleFile(path) {
            items = try Self.items(of: file, at: path, cluster, node)
            name = file.owner.cluster
        } else {
            let manifest = try BackupManifest.read(path)
            name = manifest.cluster
            notes += manifest.warning.map { [$0] } ?? []
            items = cluster.shards.filter { $0.nodes?.contains(node) ?? true }.flatMap { shard in
                manifest.shards.filter { $0.name == shard.name }.map {
                    ShardFile(shard: shard, path: "\(path)/\($0.file)", slot: Slot($0.slot), manifestEntry: $0)
                }
            }
        }
        if name == cluster.name {
            notes.append(
                "the new cluster has the name of the old one, \(cluster.name): stop all old nodes, or give the new cluster another name with --config"
            )
        }
        self.notes = notes
    }

    /// Opens `path` as a single-file backup. Nil if `path` is not an existing file.
    private static func singleFile(_ path: String) throws(ExitFailure) -> StoredTable? {
        var isDirectory: ObjCBool = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory), !isDirectory.boolValue else { return nil }
        do throws(StorageError) { return try StoredTable(path: path) } catch {
            throw .inputOutput("\(error); name the directory or the .sqlite file that decree backup has made")
        }
    }

    private static func items(of file: StoredTable, at path: String, _ cluster: ClusterDescription, _ node: NodeID) throws(ExitFailure)
        -> [ShardFile]
    {
        let shard = cluster.shards[0]
        if let key = try mapToExitFailure({ try file.lowestAndHighestKey() }).first(where: { !shard.keys.contains($0) }) {
            throw .configuration(
                "the backup has the key \(KeyText.quoted(key)), and shard '\(shard.name)' has the keys '\(shard.keys.text)' in the cluster "
                    + "file: give it the keys that it had")
        }
        return shard.nodes?.contains(node) ?? true ? [ShardFile(shard: shard, path: path, slot: file.appliedUpTo, manifestEntry: nil)] : []
    }

    /// Verifies the files, which reads all of them in full.
    package func checkFiles() throws(ExitFailure) {
        for item in items {
            if let manifestEntry = item.manifestEntry {
                try Self.check(item.path, manifestEntry)
            } else if let damage = SnapshotVerification.findings(inSnapshot: item.path).first(where: { $0.severity == .damaged }) {
                throw .inputOutput(damage.message)
            }
        }
    }

    /// Checks that a node can be restored into `directory`: it must be empty, except for an unfinished restore.
    package static func requireEmptyDirectory(_ directory: String) throws(ExitFailure) {
        guard let other = UnfinishedRestoreMarker.fileBlockingRestore(in: directory) else { return }
        guard case .node? = try? DataPath(directory), FileLookup.mayExist("\(directory)/LOCK") else {
            throw .configuration(
                "\(directory) is not empty, it has \(other): a backup is restored into a new directory, never over anything")
        }
        throw .configuration(
            "\(directory) is not empty, it has a node's files: a backup is restored into a new directory, never over anything. "
                + "To put keys back into a running cluster, use --keys in place of --node and --data")
    }

    /// Verifies a file against its manifest entry. Reads the whole file, in chunks.
    package static func check(_ path: String, _ manifestEntry: BackupManifest.Shard) throws(ExitFailure) {
        try BackupManifest.requireUnchangedTable(
            path, bytes: manifestEntry.bytes, hash: manifestEntry.hash, manifestEntry.seal, listedIn: BackupManifest.name)
    }
}
