package import ClusterFile
import Foundation
import Node
import Paxos
import Sharding
import Storage

/// `decree restore`: makes the directory of one node of a new cluster from a backup, while no node of that cluster runs.
package struct NodeRestore {
    private let backup: String
    private let plan: RestorePlan
    private let cluster: ClusterDescription
    private let node: NodeDescription
    private let directory: String
    /// The backup's cluster file, if the node is to run with it.
    private let savedText: String?

    /// Checks everything except the backup's files before anything is made. Without `configurationPath` the backup's cluster file counts.
    package init(backup: String, configurationPath: String?, nodeName: String, directory: String) throws(ExitFailure) {
        let path: String = configurationPath ?? "\(backup)/\(SavedClusterFile.name)"
        guard configurationPath != nil || FileManager.default.fileExists(atPath: path) else {
            guard FileManager.default.fileExists(atPath: backup) else {
                throw .configuration("\(backup) is not there: name the directory or the file that decree backup has made")
            }
            throw .configuration("\(backup) has no \(SavedClusterFile.name): name the new cluster's file with --config")
        }
        let file: ParsedFile = try ParsedFile(path: path)
        (cluster, node) = (file.cluster, try ClusterFile.node(named: nodeName, in: file.cluster, of: path))
        savedText = configurationPath == nil ? file.text : nil
        self.backup = backup
        self.directory = directory
        try RestorePlan.checkIsFree(directory)
        plan = try RestorePlan(backup: backup, cluster: cluster, node: node.id)
    }

    /// No node starts in the directory until this has succeeded. Otherwise it would start empty after a refused, failed or interrupted restore.
    package func run() throws(ExitFailure) {
        for note in plan.notes { printNow(note) }
        // The lock creates the directory, and keeps nodes out of it meanwhile.
        let lock = try storing { () throws(StorageError) in try NodeLock(directory: directory) }
        let mark = try storing { () throws(StorageError) in try RestoreMark(directory: directory) }
        try plan.checkFiles()
        try storing { () throws(StorageError) in
            let ranges = RangeCheck(cluster, shards: try storedKeys())
            try ranges.requireAllReceivers()
            for warning in try ranges.run() { printNow(warning) }
            for item in plan.items { try restore(item) }
        }
        if let savedText { try writeClusterFile(savedText) }
        try storing { () throws(StorageError) in try mark.remove() }
        withExtendedLifetime(lock) {}
        printNow("\(directory) is node \(node.name)'s: restore the same backup for every other node, then start them all")
    }

    /// `decree serve` looks for it there.
    private func writeClusterFile(_ text: String) throws(ExitFailure) {
        let file: OutputFile = try OutputFile("\(directory)/\(SavedClusterFile.name)")
        try file.write(Array(text.utf8))
        try file.finish()
        printNow("\(directory) has the backup's cluster file: the node starts with decree serve --node \(node.name) --data \(directory)")
        for missing in SavedClusterFile.missingFiles(of: cluster) {
            printNow("it also needs \(missing), which no backup has; a relative path begins in \(directory)")
        }
    }

    /// The files of other nodes' shards count too, so that all nodes come to the same verdict.
    private func storedKeys() throws(StorageError) -> [ShardID: StoredKeys?] {
        var stored: [ShardID: StoredKeys?] = [:]
        for shard in cluster.shards {
            let path = plan.items.first { $0.shard.id == shard.id }?.path ?? "\(backup)/\(shard.name).sqlite"
            if FileManager.default.fileExists(atPath: path) { stored[shard.id] = try StoredKeys(backup: path) }
        }
        return stored
    }

    private func restore(_ item: RestorePlan.Item) throws(StorageError) {
        let replica = try ReplicaDirectory(
            nodeDirectory: directory, owner: ReplicaOwner(cluster, node, item.shard), makesWitness: item.shard.witnesses.contains(node.id))
        let origin = try ReplicaRestore.restore(item.path, to: replica) { UInt64.random(in: .min ... .max) }
        printNow("\(item.shard.name): as of slot \(origin.slot)")
    }

    private func storing<Result>(_ body: () throws(StorageError) -> Result) throws(ExitFailure) -> Result {
        do throws(StorageError) { return try body() } catch { throw ExitFailure(error) }
    }
}
