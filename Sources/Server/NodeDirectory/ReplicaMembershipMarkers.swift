import DecreeClusterFile
package import DecreeSQLite
package import DecreeSharding
import DecreeStorage
import Foundation

/// The folder `DIR/cluster.map/held`. It has an empty file for each shard whose local replica has been a member of its group. So a replica
/// that lost its whole directory is not mistaken for a new one.
package struct ReplicaMembershipMarkers: Sendable {
    private let directory: String
    private let fileSystem: any StorageFileSystem = StorageEnvironment.onRealFileSystem().fileSystem

    private var mapFolder: String { "\(directory)/\(ClusterDescription.mapName)" }
    package var folder: String { mapFolder + "/held" }

    package init(in directory: String) { self.directory = directory }

    package func contains(_ shard: String) -> Bool { FileLookup.mayExist("\(folder)/\(shard)") }

    /// Throws if the folder can't be read, since `lostShardNames` would then be unreliable.
    package func checkIsReadable() throws(StorageError) { _ = try FileLookup.names(in: folder) }

    /// The shards that have a marker but no replica, sorted. Directories from before release 0.5.0 have no markers, so for them the node's
    /// copy of the map says which replicas should exist.
    package func lostShardNames(by nodeName: String?) -> [String] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? shardsAssignedByMap(at: nodeName)
        return names.filter { !$0.contains(".") && !ReplicaPaths.isReplica("\(directory)/\($0)") }.sorted()
    }

    /// Creates the shards' markers, durably.
    package func add(_ shards: [String]) throws(StorageError) {
        if !FileLookup.mayExist(folder) {
            for path in [mapFolder, folder] { try fileSystem.makeDirectory(path) }
        }
        let new = shards.filter { !contains($0) }
        for shard in new { try fileSystem.write([], to: "\(folder)/\(shard)", at: 0) }
        if !new.isEmpty { try fileSystem.syncDirectory(folder) }
    }

    /// Deletes the shard's marker, durably.
    package func remove(_ shard: String) throws(StorageError) {
        guard contains(shard) else { return }
        try fileSystem.delete("\(folder)/\(shard)")
        try fileSystem.syncDirectory(folder)
    }

    /// The message for a shard whose directory is gone, with advice.
    package func problem(_ name: String, in cluster: ClusterDescription?) -> String {
        let cause = "\(directory)/\(name) is missing or empty, and has held a replica: mount it, or put it back. If it is lost, "
        guard let cluster, let shard = cluster.shards.first(where: { $0.name == name }), cluster.nodes(of: shard).count == 1 else {
            return cause + "start the node, and run decree replace --endpoint HOST:PORT --node NAME"
        }
        // Don't suggest starting empty after a split or merge: the new replica would not know which keys the shard gave away or received.
        let hasMovedKeys = cluster.history.stretches.contains { $0.holders.count > 1 && $0.holders.contains(shard.id) }
        return cause + StorageError.rescueAdvice(forReplica: "\(directory)/\(name)")
            + (hasMovedKeys ? "" : " (to recreate the shard without its keys, delete \(folder)/\(name) instead)")
    }

    private func shardsAssignedByMap(at nodeName: String?) -> [String] {
        guard let map = (try? MapCopy.read(directory))?.map, map.change == nil, let cluster = try? map.rows.cluster(source: "the map"),
            let node = nodeName.flatMap(cluster.node(named:))
        else { return [] }
        return cluster.shards.filter { cluster.nodes(of: $0).contains(node.id) }.map(\.name)
    }
}
