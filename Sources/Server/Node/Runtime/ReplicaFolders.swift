import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
package import DecreeSharding
import DecreeStorage
import Foundation

/// Deletes the directories of replicas that are no longer needed, and quarantines unusable ones. The node must hold its directory lock.
package struct ReplicaFolders: Sendable {
    let directory: String
    private let fileSystem: any StorageFileSystem = StorageEnvironment.onRealFileSystem().fileSystem

    /// Marks a directory that is being deleted. It can't clash with a shard's name, which never has a dot.
    private static let removedSuffix = ".removed"
    /// How many copies of one shard may be quarantined. A failing disk would otherwise fill up with them.
    private static let quarantinedCopiesMax = 3

    package init(in directory: String) { self.directory = directory }

    var membershipMarkers: ReplicaMembershipMarkers { ReplicaMembershipMarkers(in: directory) }

    func path(of shard: ShardDescription) -> String { "\(directory)/\(shard.folder)" }

    /// The shards whose replica directories are missing from this node. Throws if one was its shard's only replica.
    func lostShardNames(of cluster: ClusterDescription, at node: NodeDescription) throws(StorageError) -> [String] {
        let names = Set(membershipMarkers.lostShardNames(by: node.name))
        let lostShardNames = cluster.shards.filter { names.contains($0.name) && cluster.nodes(of: $0).contains(node.id) }
        guard let only = lostShardNames.first(where: { cluster.nodes(of: $0).count == 1 }) else { return lostShardNames.map(\.name) }
        throw StorageError(.damaged, membershipMarkers.problem(only.name, in: cluster))
    }

    // MARK: Deleting

    func delete(_ shard: ShardDescription) throws(StorageError) {
        try membershipMarkers.remove(shard.name)
        guard ReplicaPaths.isReplica(path(of: shard)) else { return }
        // A crash may interrupt the deletion. The rename keeps a later start from opening the remains as a replica.
        try fileSystem.rename(path(of: shard), to: "\(directory)/\(shard.name)\(Self.removedSuffix)")
        try fileSystem.syncDirectory(directory)
        finishDeletions()
    }

    func finishDeletions() {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        for name in names where name.hasSuffix(Self.removedSuffix) { try? FileManager.default.removeItem(atPath: "\(directory)/\(name)") }
    }

    // MARK: Quarantine

    /// Whether to move this damaged replica aside, and start an empty one. A shard needs another replica to recover from. The map does not,
    /// since it can be restored from the node's `MapCopy`.
    func shouldQuarantine(damaged shard: ShardDescription, of cluster: ClusterDescription) -> Bool {
        guard shard.isMap || cluster.nodes(of: shard).count > 1, canQuarantine(shard) else { return false }
        return cluster.settings.replacement == .automatic || (try? ReplicaDirectory.hasLostLedger(path(of: shard), fileSystem)) == true
    }

    /// Whether the replica's folder can be moved aside. False if too many copies of it are quarantined already. Also false if the folder is
    /// a separate volume, since the new replica would end up on another disk.
    package func canQuarantine(_ shard: ShardDescription) -> Bool {
        let count = ReplicaPaths.quarantinedFolders(in: directory).count { ReplicaPaths.isReplica("\($0)/\(shard.folder)") }
        return count < Self.quarantinedCopiesMax
            && fileSystem.fileIdentity(of: path(of: shard))?.device == fileSystem.fileIdentity(of: directory)?.device
    }

    /// Moves a closed replica into a new `set-aside.TIME` folder, and returns its new path.
    func quarantine(_ shard: ShardDescription) throws(StorageError) -> String {
        // Mark the replica as a former member only if it had log entries. If it had none, its replacement may still join the bootstrap.
        if !shard.isMap, try ReplicaSalvage(replicaDirectory: path(of: shard)).lastRecoverableSlot > .none {
            try membershipMarkers.add([shard.name])
        }
        let root = "\(directory)/\(ReplicaPaths.quarantineFolderPrefix)\(WallClock.microseconds() / 1000)"
        let moved = "\(root)/\(shard.folder)"
        let parents = [moved, path(of: shard)].map { ($0 as NSString).deletingLastPathComponent }
        for folder in [root, parents[0]] { try fileSystem.makeDirectory(folder) }
        try fileSystem.rename(path(of: shard), to: moved)
        for folder in parents { try fileSystem.syncDirectory(folder) }
        return moved
    }
}
