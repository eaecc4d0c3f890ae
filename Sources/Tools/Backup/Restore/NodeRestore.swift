import DecreeClient
package import DecreeClusterFile
import DecreeInvariants
import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import Foundation

/// `decree restore`: creates the directory of one node of a new cluster, while no node of that cluster is running.
package struct NodeRestore {
    private let source: RestoreSource
    private let cluster: ClusterDescription
    private let node: NodeDescription
    private let directory: String
    /// The text of the source's cluster file, if the restored node will use that file.
    private var clusterFileText: String?
    /// False if the map is used in place of the cluster file. The map lacks `tls` and the users, so no node may run with it.
    private var knowsTLSAndUsers = true

    /// `configurationPath` defaults to the source's cluster file. `nodeName` defaults to the cluster's only node, or else the source's
    /// node.
    package init(_ source: RestoreSource, configurationPath: String?, nodeName: String?, directory: String) throws(ExitFailure) {
        let map = configurationPath == nil ? try source.mapAsClusterFile() : nil
        let (file, path) = if let map { (file: map, path: "the map") } else { try source.clusterFile(configurationPath) }
        let nodes = file.cluster.nodes
        guard let nodeName = nodeName ?? (nodes.count == 1 ? nodes[0].name : source.nodeName) else {
            throw .usage("\(path) has several nodes: name one with --node")
        }
        try self.init(source, file.cluster, of: path, nodeName: nodeName, directory: directory)
        knowsTLSAndUsers = map == nil
        clusterFileText = configurationPath == nil && knowsTLSAndUsers ? file.text : nil
    }

    private init(_ source: RestoreSource, _ cluster: ClusterDescription, of path: String, nodeName: String, directory: String)
        throws(ExitFailure)
    {
        self.source = source
        self.cluster = cluster
        self.directory = directory
        node = try ClusterFile.node(named: nodeName, in: cluster, of: path)
        try RestorePlan.requireEmptyDirectory(directory)
    }

    /// Restores the node's files in `old` into `new`, and returns the report's lines. It implements `NodeRecovery.Restore`.
    package static func recover(from old: String, _ file: ParsedFile, node: String, into new: String) throws(ExitFailure) -> [String] {
        var lines: [String] = []
        _ = try NodeRestore(try RestoreSource([old], point: .end), file.cluster, of: "the map", nodeName: node, directory: new)
            .populateDirectory(reportingSource: { lines.append($0) }, reportingNode: { _ in })
        return lines
    }

    package var hasOtherNodes: Bool { cluster.nodes.count > 1 }

    package func run() throws(ExitFailure) {
        let dataLossFailure = try populateDirectory(reportingSource: printNow, reportingNode: printNow)
        let afterSalvage = hasOtherNodes ? "docs/damage.md says how it goes on" : "start the node with this directory as its --data"
        let next = source.salvages ? afterSalvage : "restore the same backup for every other node, then start them all"
        printNow("\(directory) is restored for node \(node.name): \(next)")
        if let dataLossFailure { throw dataLossFailure }
    }

    /// Fills the node's directory, and returns `PastTables.dataLossFailure`. Until it succeeds, a marker file keeps a node from starting
    /// there, since the node would start empty after a refused, failed or interrupted restore.
    private func populateDirectory(reportingSource: (String) -> Void, reportingNode report: (String) -> Void) throws(ExitFailure)
        -> ExitFailure?
    {
        let plain = try source.backup(of: cluster)
        let scratch = "\(directory)/\(UnfinishedRestoreMarker.scratchFolderName)"
        // Run the checks that need not read whole files before creating anything.
        _ = try plain.map { (path) throws(ExitFailure) in try RestorePlan(backup: path, cluster: cluster, node: node.id) }
        var dataLossFailure = plain.flatMap(source.dataLossFailure(ofBackup:))
        try mapToExitFailure {
            // The lock creates the directory, and keeps nodes out of it meanwhile.
            let lock = try NodeDirectoryLock(directory: directory)
            defer { lock.release() }
            let mark = try UnfinishedRestoreMarker(directory: directory)
            do {
                defer { try? FileManager.default.removeItem(atPath: scratch) }
                if plain == nil {
                    try StorageEnvironment.onRealFileSystem().fileSystem.makeDirectory(scratch)
                    dataLossFailure = try source.write(to: scratch, for: cluster, report: reportingSource)
                }
                try restore(plain ?? scratch, report)
                try StorageEnvironment.onRealFileSystem().fileSystem.makeDirectory("\(directory)/\(ClusterDescription.mapName)")
                try MapIdentityCopy.needsNewIdentity.write(directory)
                try restoreUsers(try SavedUsers(backup: plain ?? scratch), report)
            }
            if let clusterFileText { try writeClusterFile(clusterFileText) }
            StreamRestore.deleteFiles(in: directory)
            try mark.remove()
        }
        return dataLossFailure
    }

    private func restore(_ backup: String, _ report: (String) -> Void) throws {
        let plan = try RestorePlan(backup: backup, cluster: cluster, node: node.id)
        plan.notes.forEach(report)
        try plan.checkFiles()
        let ranges = RangeCheck(cluster, shards: try storedKeys(of: backup, plan))
        try ranges.requireAllReceivers()
        try ranges.run().forEach(report)
        for item in plan.items {
            invariant(cluster.nodes(of: item.shard).contains(node.id), "a node gets only the replicas that the cluster file gives it")
            let replica = try ReplicaDirectory(
                nodeDirectory: directory, owner: ReplicaOwner(cluster, node, item.shard),
                createsReplicaAsWitness: item.shard.witnesses.contains(node.id))
            // Keep the folder private: the copy of a single-file backup contains password hashes until it is converted into a node's table.
            let isPrivate = try StoredACLUsers.json(inBackup: item.path) != nil && mkdir(replica.path, 0o700) == 0
            let origin = try ReplicaRestore.restore(item.path, to: replica) { UInt64.random(in: .min ... .max) }
            if isPrivate {
                let mode = try FileManager.default.attributesOfItem(atPath: directory).filter { $0.key == .posixPermissions }
                try? FileManager.default.setAttributes(mode, ofItemAtPath: replica.path)
            }
            report("\(item.shard.name): as of slot \(origin.slot)")
        }
        try ReplicaMembershipMarkers(in: directory).add(plan.items.map(\.shard.name))
    }

    /// Writes the node's copy of the users. The node starts with that copy, and writes it into the new cluster's map.
    private func restoreUsers(_ users: SavedUsers?, _ report: (String) -> Void) throws {
        if let users, !users.names.isEmpty {
            try users.write(in: "\(directory)/\(ClusterDescription.mapName)")
            report("the changes of ACL SETUSER and DELUSER are restored, and override the files for \(NameList.text(users.names))")
        } else if users == nil {
            report(
                "the backup does not know the users of ACL SETUSER: if there were any, put them into the cluster file before a node starts")
        }
        guard knowsTLSAndUsers, cluster.users == nil, users?.names.contains("default") != true else { return }
        report("the node will be OPEN: the default user has no password. Beyond loopback it starts only once its cluster file has users")
    }

    /// Writes the cluster file into the node's directory, where `decree serve` looks for it.
    private func writeClusterFile(_ text: String) throws(ExitFailure) {
        try ParsedFile(text: text).write(to: "\(directory)/\(SavedClusterFile.name)")
        printNow("\(directory) has the backup's cluster file: the node starts with decree serve --node \(node.name) --data \(directory)")
        for missing in SavedClusterFile.missingFiles(of: cluster) {
            printNow("it also needs \(missing), which no backup has; a relative path begins in \(directory)")
        }
    }

    /// A key lookup for each shard's file in the backup. It includes other nodes' shards, so that all nodes reach the same verdict.
    private func storedKeys(of backup: String, _ plan: RestorePlan) throws(StorageError) -> [ShardID: StoredKeyLookup?] {
        var stored: [ShardID: StoredKeyLookup?] = [:]
        for shard in cluster.shards {
            let path = plan.items.first { $0.shard.id == shard.id }?.path ?? "\(backup)/\(shard.name).sqlite"
            if FileLookup.mayExist(path) { stored[shard.id] = try StoredKeyLookup(backup: path) }
        }
        return stored
    }
}
