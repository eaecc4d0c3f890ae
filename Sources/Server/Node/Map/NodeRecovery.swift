package import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSharding
import DecreeStorage
import Foundation

/// Converts a stopped node's directory into a single-node cluster (docs/internals/backups.md, "Going back").
///
/// The new directory is built inside the old one. One rename commits the recovery, and the next start completes it.
package struct NodeRecovery {
    /// Builds the directory `new`, for a node of `file`, from the directory `old`. Returns messages for the operator.
    package typealias DirectoryBuilder = (_ old: String, _ file: ParsedFile, _ node: String, _ new: String) throws(ExitFailure) -> [String]

    private let configuration: NodeConfiguration

    static let oldFilesFolderPrefix: String = "before-recovery."
    /// How far a recovery advances the map's epoch. The lost nodes may have seen later epochs, and would ignore a map with a lower one.
    static let recoveryEpochIncrement: Int = 1000
    private static let (unfinishedFolder, committedFolder): (String, String) = ("recovery.part", ReplicaPaths.committedRecoveryFolder)

    init(configurationPath: String, nodeName: String, directory: String) throws(ExitFailure) {
        configuration = try NodeConfiguration(path: configurationPath, nodeName: nodeName, directory: directory)
    }

    /// Builds the new directory and commits the recovery. A failure leaves the directory unchanged.
    func prepare(_ restore: DirectoryBuilder) throws(ExitFailure) -> [String] {
        let directory = configuration.directory
        let rows = singleNodeRows
        let work = "\(directory)/\(Self.unfinishedFolder)"
        let map = ClusterDescription.mapName
        try? FileManager.default.removeItem(atPath: work)
        defer { try? FileManager.default.removeItem(atPath: work) }
        try Self.makeDirectory(work)
        let lines = try restore(directory, try ParsedFile(text: rows.text), configuration.node.name, "\(work)/new")
        try Self.makeDirectory("\(work)/new/\(map)")
        try Self.makeDirectory("\(work)/former")
        let epoch = max(configuration.copy?.map.epoch ?? 0, ClusterMap.firstEpoch) + Self.recoveryEpochIncrement
        // Change only the map. The cluster file keeps listing the lost nodes, so that the cluster can grow back from it.
        try MapCopy(map: ClusterMap(epoch: epoch, rows: rows), file: configuration.file.rows, isRecovered: true).write("\(work)/new")
        try Self.syncDirectory("\(work)/new/\(map)")
        try Self.move(work, to: "\(directory)/\(Self.committedFolder)")
        return lines
    }

    private var singleNodeRows: ClusterRows {
        var rows = configuration.rows
        for node in configuration.cluster.nodes where node.id != configuration.node.id { rows.set("nodes/\(node.name)", to: "removed") }
        rows.change(node: configuration.node.name, isDrained: false)
        for key in ["settings/replicas", "settings/placed"] { rows.set(key, to: nil) }
        for shard in configuration.cluster.shards + configuration.cluster.removedShards {
            rows.change(shard: shard.name, dropping: ["nodes", "replicas", "witnesses", "leader"])
        }
        return rows
    }

    /// Swaps in the new files if a recovery was committed. Returns the directory that now holds the previous ones.
    static func finish(in directory: String) throws(ExitFailure) -> String? {
        let ready = "\(directory)/\(committedFolder)"
        guard ReplicaPaths.hasUnfinishedRecovery(directory) else { return nil }
        let lock: NodeDirectoryLock
        do { lock = try NodeDirectoryLock(directory: directory) } catch { throw ExitFailure(error) }
        defer { lock.release() }
        let names: [String]
        do { names = try FileLookup.names(in: "\(ready)/new") } catch { throw ExitFailure(error) }
        for name in names where name != "LOCK" {
            if FileLookup.mayExist("\(directory)/\(name)") {
                try move("\(directory)/\(name)", to: "\(ready)/former/\(name)")
            }
            try move("\(ready)/new/\(name)", to: "\(directory)/\(name)")
        }
        // Move quarantined replicas out too, since their slots can't be compared with those of the new groups.
        for path in ReplicaPaths.quarantinedFolders(in: directory) {
            try move(path, to: "\(ready)/former/\((path as NSString).lastPathComponent)")
        }
        let former = "\(directory)/\(oldFilesFolderPrefix)\(WallClock.microseconds() / 1000)"
        if FileLookup.mayExist("\(ready)/former") { try move("\(ready)/former", to: former) }
        try? FileManager.default.removeItem(atPath: ready)
        return former
    }

    private static func makeDirectory(_ path: String) throws(ExitFailure) {
        do { try StorageEnvironment.onRealFileSystem().fileSystem.makeDirectory(path) } catch { throw ExitFailure(error) }
    }

    private static func syncDirectory(_ directory: String) throws(ExitFailure) {
        do { try StorageEnvironment.onRealFileSystem().fileSystem.syncDirectory(directory) } catch { throw ExitFailure(error) }
    }

    private static func move(_ path: String, to other: String) throws(ExitFailure) {
        guard rename(path, other) == 0 else { throw OutputFile.failure("rename", path) }
        for name in [other, path] { try syncDirectory((name as NSString).deletingLastPathComponent) }
    }
}
