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

    /// Checks everything except the backup's files before anything is made.
    package init(backup: String, configurationPath: String, nodeName: String, directory: String) throws(ExitFailure) {
        (cluster, node) = try ClusterFile.clusterAndNode(at: configurationPath, named: nodeName)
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
            try mark.remove()
        }
        withExtendedLifetime(lock) {}
        printNow("\(directory) is node \(node.name)'s: restore the same backup for every other node, then start them all")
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
