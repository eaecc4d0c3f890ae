import DecreeSQLite
import DecreeStorage
package import DecreeClusterFile
import DecreeSharding
import Foundation

package enum ReplicaPaths {
    /// The folder of the map's replica. It is one level deeper than the shards, so that no program or script mistakes it for a shard.
    package static let mapFolder = ClusterDescription.mapName + "/replica"

    package static let quarantineFolderPrefix = "set-aside."
    /// The folder that holds a recovery's new replicas, until they have replaced the old ones.
    package static let committedRecoveryFolder = "recovery.ready"

    /// Whether the directory may have replicas from both before and after a recovery.
    package static func hasUnfinishedRecovery(_ directory: String) -> Bool {
        FileLookup.mayExist("\(directory)/\(committedRecoveryFolder)")
    }

    /// The folders that hold quarantined replicas, oldest first. Each is laid out like a node's directory.
    package static func quarantinedFolders(in directory: String) -> [String] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        return names.filter { $0.hasPrefix(quarantineFolderPrefix) }.sorted().map { "\(directory)/\($0)" }
    }

    /// The paths of all replicas, sorted. This includes replicas that lost their ledger.
    package static func all(in directory: String) throws(ExitFailure) -> [String] {
        let names: [String]
        do { names = try FileLookup.names(in: directory) } catch { throw ExitFailure(error) }
        guard FileLookup.mayExist(directory + "/") else { throw .inputOutput("can't read \(directory): is it there, and a directory?") }
        // Other folders that can't be read, such as `lost+found`, are not the node's.
        let isNode = names.contains("LOCK") || names.contains(ClusterDescription.mapName)
        let paths = names.filter { name in
            (try? hasReplicaFiles("\(directory)/\(name)")) ?? (isNode && !name.contains(".") && name != "lost+found")
        }.map { "\(directory)/\($0)" }
        guard !paths.isEmpty else {
            if let missing = ReplicaMembershipMarkers(in: directory).lostShardNames(by: nil).first {
                throw .inputOutput(
                    "\(directory)/\(missing) is missing or empty, and has held a replica: put it back, or use another node or a backup")
            }
            let node = names.sorted().map { "\(directory)/\($0)" }.first { access($0 + "/LOCK", F_OK) == 0 }
            throw .inputOutput("\(directory) holds no replica: name a node's directory" + (node.map { ", such as \($0)" } ?? ""))
        }
        return paths
    }

    package static func hasLedger(_ directory: String) -> Bool { access(directory + "/ledger.sqlite", F_OK) == 0 && isReplica(directory) }

    /// Whether the folder holds a replica. An unreadable folder counts as one, so that opening it reports the error, and nothing replaces
    /// it.
    package static func isReplica(_ directory: String) -> Bool { (try? hasReplicaFiles(directory)) ?? true }

    private static func hasReplicaFiles(_ directory: String) throws -> Bool {
        let names = try FileLookup.names(in: directory)
        if names.contains("ledger.sqlite-end") { return true }
        let files = names.filter { $0 == "ledger.sqlite" || $0.hasPrefix("table-") && $0.hasSuffix(".sqlite") }
        // Ignore empty files, which the sqlite3 shell creates at any path that it is given. A replica whose files were emptied still has
        // its snapshots or a `-wal`.
        return files.contains { name in
            var status = stat()
            return stat("\(directory)/\(name)", &status) != 0 || status.st_size > 0
                || names.contains { $0 == "snapshots" || $0.hasSuffix("-wal") }
        }
    }
}
