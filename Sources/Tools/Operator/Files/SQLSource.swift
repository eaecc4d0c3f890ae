import ClusterFile
import Foundation
import Node
import Paxos
import Replica
import ShardState
import Sharding
import Storage

/// The tables at the path that `decree sql` has got.
struct SQLSource {
    struct Shard {
        let name: String
        var path: String
        /// Nil in a backup.
        let replica: StoredReplica?
    }

    private(set) var shards: [Shard] = []
    private(set) var isRunning: Bool = false
    /// Set for a node's directory that says which shards there are.
    private var cluster: ClusterDescription?
    /// The node's witnesses, and its replicas that have got nothing yet.
    private var withoutKeys: [String] = []

    init(_ path: String) throws {
        var isDirectory: ObjCBool = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isDirectory) else {
            throw ExitFailure.configuration("\(path) is not there: name the directory of a node, or a backup")
        }
        if !isDirectory.boolValue {
            shards = [Shard(name: try BackupFile(path: path).shardName, path: path, replica: nil)]
            BackupManifest.whole(ofFile: path).map(printWarning)
        } else if FileManager.default.fileExists(atPath: "\(path)/\(BackupManifest.name)") {
            try readBackup(path)
        } else if try FollowManifest.all(in: path).isEmpty {
            try readNode(path)
        } else {
            throw ExitFailure.configuration(
                "\(path) has many instants: first make a backup of one, with decree restore --until TIME --out DIR")
        }
    }

    private mutating func readBackup(_ path: String) throws {
        let manifest: BackupManifest = try BackupManifest.read(path)
        manifest.warning.map(printWarning)
        shards = manifest.shards.map { Shard(name: $0.name, path: "\(path)/\($0.file)", replica: nil) }
    }

    private mutating func readNode(_ path: String) throws {
        let isReplica: Bool = ReplicaPaths.isReplica(path)
        guard !RestoreMark.stands(in: path) else { throw ExitFailure.configuration(RestoreMark.problem(path)) }
        do throws(StorageError) { try NodeLock(reading: isReplica ? "\(path)/.." : path).release() } catch {
            isRunning = error.kind == .inUse
        }
        let replicas: [StoredReplica] = try (isReplica ? [path] : ReplicaPaths.all(in: path)).map { try StoredReplica(directory: $0) }
        if !isReplica {
            cluster =
                try MapCopy.read(path)?.map.rows.cluster(source: "the map")
                ?? (try? ParsedFile(path: "\(path)/\(SavedClusterFile.name)"))?.cluster
        }
        let removed: [String] = cluster?.removedShards.map(\.name) ?? []
        for replica in replicas where !removed.contains(replica.owner.shardName) {
            if replica.hasKeys {
                shards.append(Shard(name: replica.owner.shardName, path: replica.tablePath, replica: replica))
            } else {
                withoutKeys.append(replica.owner.shardName)
            }
        }
    }

    /// The cluster's shards of which these tables lack keys. The source of a split that has not finished still has those of the new shard.
    func lacking(_ transfers: [String: KeyTransfers]) -> [String] {
        guard let cluster else { return withoutKeys }
        let held: [KeyBounds] = KeyHolders(transfers).ranges.flatMap { (name, ranges) -> [KeyBounds] in
            guard transfers[name]?.incoming == nil else { return ranges }
            // A table that does not know its range yet claims all keys.
            return cluster.shards.filter { $0.name == name && $0.source == nil }.map { KeyBounds(cluster.history.firstRange(of: $0)) }
        }
        return cluster.owners.filter { shard in
            !held.reduce([KeyBounds(shard.keys)]) { rest, range in rest.flatMap { $0.subtracting(range) } }.isEmpty
        }.map(\.name)
    }
}
