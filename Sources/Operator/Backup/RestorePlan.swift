package import ClusterFile
import Foundation
package import Paxos
package import Sharding
import Storage

/// Checks a backup before a node's directory is made from it: the backup must be complete, and fit the cluster file.
package struct RestorePlan: Hashable, Sendable {
    package struct Item: Hashable, Sendable {
        package let shard: ShardDescription
        package let path: String
        package let slot: Slot
        /// Nil for a backup in one file, which has no `backup.json`.
        fileprivate let saved: BackupManifest.Shard?
    }

    /// The shards with a replica on this node, in the cluster's order.
    package let items: [Item]
    /// Warnings that do not prevent the restore.
    package let notes: [String]

    /// `path` is the directory or the single file that `decree backup` has made. Only `checkFiles` reads whole files.
    package init(backup path: String, cluster: ClusterDescription, node: NodeID) throws(ExitFailure) {
        var isDirectory: ObjCBool = false
        let isFile = FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory) && !isDirectory.boolValue
        let found = isFile ? try Self.items(inFile: path, cluster, node) : try Self.items(inDirectory: path, cluster, node)
        items = found.items
        notes =
            found.cluster == cluster.name
            ? ["the new cluster has the name of the old one, \(cluster.name): see that no node of the old one is running, or rename it"]
            : []
    }

    private static func items(
        inFile path: String, _ cluster: ClusterDescription, _ node: NodeID
    ) throws(ExitFailure) -> (items: [Item], cluster: String) {
        let file: BackupFile
        do throws(StorageError) { file = try BackupFile(path: path) } catch {
            throw .inputOutput("\(error); name the directory or the .sqlite file that decree backup has made")
        }
        guard cluster.shards.count == 1, let shard = cluster.shards.first, shard.name == file.shardName else {
            throw .configuration(
                "\(path) is the backup of one shard, '\(file.shardName)': the cluster file must have this one and no other")
        }
        if let key = file.outerKeys.first(where: { !shard.keys.contains($0) }) {
            throw .configuration(
                "the backup has the key \(KeyText.quoted(key)), and shard '\(shard.name)' has the keys '\(shard.keys.text)' in the cluster "
                    + "file: give it the keys that it had")
        }
        let isHere = shard.nodes?.contains(node) ?? true
        return (isHere ? [Item(shard: shard, path: path, slot: file.slot, saved: nil)] : [], file.cluster)
    }

    private static func items(
        inDirectory directory: String, _ cluster: ClusterDescription, _ node: NodeID
    ) throws(ExitFailure) -> (items: [Item], cluster: String) {
        let manifest = try BackupManifest.read(directory)
        var items: [Item] = []
        for shard in cluster.shards {
            guard let saved = manifest.shards.first(where: { $0.name == shard.name }) else {
                let names = manifest.shards.map(\.name).joined(separator: ", ")
                throw .configuration("the backup has no shard '\(shard.name)': it has \(names); the cluster file must have the same")
            }
            guard saved.keys == shard.keys.text else {
                throw .configuration(
                    "shard '\(shard.name)' has the keys '\(saved.keys)' in the backup, and '\(shard.keys.text)' in the cluster file: "
                        + "they must be the same")
            }
            guard !saved.file.contains("/") else { throw .configuration("\(directory): '\(saved.file)' is no file's name in it") }
            if shard.nodes?.contains(node) ?? true {
                items.append(Item(shard: shard, path: "\(directory)/\(saved.file)", slot: Slot(saved.slot), saved: saved))
            }
        }
        if let other = manifest.shards.first(where: { saved in !cluster.shards.contains { $0.name == saved.name } }) {
            throw .configuration("the backup's shard '\(other.name)' is not in the cluster file: its keys would be lost")
        }
        return (items, manifest.cluster)
    }

    /// Takes as long as reading all the files.
    package func checkFiles() throws(ExitFailure) {
        for item in items {
            if let saved = item.saved {
                try Self.check(item.path, saved)
            } else if let damage = SnapshotVerification.findings(inSnapshot: item.path).first(where: { $0.severity == .damaged }) {
                throw .inputOutput(damage.line)
            }
        }
    }

    /// Checks that a node can be restored into `directory`: it must be empty, except for an unfinished restore.
    package static func checkIsFree(_ directory: String) throws(ExitFailure) {
        guard let other = RestoreMark.obstacle(in: directory) else { return }
        throw .configuration("\(directory) is not empty, it has \(other): a backup is restored into a new directory, never over anything")
    }

    /// Reads the whole file, a piece at a time.
    static func check(_ path: String, _ saved: BackupManifest.Shard) throws(ExitFailure) {
        let (byteCount, hash): (UInt64, UInt64) = try BackupManifest.measure(path)
        guard byteCount == saved.bytes, hash == UInt64(saved.hash, radix: 16) else {
            throw .inputOutput("\(path) is not the file that was backed up: its size or its hash differs from backup.json")
        }
    }
}
