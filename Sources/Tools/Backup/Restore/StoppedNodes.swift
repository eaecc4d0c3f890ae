import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import Foundation

/// The directories of one cluster's stopped nodes, as a restore reads them. No node can start in them while this value is alive.
struct StoppedNodes {
    /// The cluster as the nodes knew it.
    let cluster: ClusterDescription
    /// The cluster's name, which may differ from the name in the given cluster file.
    let name: String
    /// Whether to read as much as possible from damaged replicas, and to treat lost shards as empty.
    let salvages: Bool
    private let replicas: [StoppedShard]
    private let locks: [NodeDirectoryLock]
    /// Directories that lack a copy of the map, although others have one.
    private let directoriesWithoutMap: [String]
    /// Replicas that never joined a group, although their shard has started.
    private let neverJoinedReplicas: [StoredReplica]
    /// Whether the map's replicas disagree on its initial members. If the directories share no shard, only this reveals two clusters.
    private let hasTwoMaps: Bool

    /// `given` is the restore's cluster file. It is used if the nodes have no map written by `decree apply`.
    init(_ paths: [String], given: ClusterDescription, salvages: Bool) throws {
        self.salvages = salvages
        locks = try paths.map { try NodeDirectoryLock(reading: $0) }
        try paths.forEach(Self.requireReadable)
        if let path = paths.first(where: ReplicaPaths.hasUnfinishedRecovery) {
            throw ExitFailure.configuration("\(path) is in the middle of a recovery: start its node once, which finishes that")
        }
        let identities = paths.compactMap { path in MapIdentityCopy.read(path)?.number.map { (path: path, number: $0) } }
        if let other = identities.first(where: { $0.number != identities[0].number }) {
            throw ExitFailure.configuration(
                "\(identities[0].path) and \(other.path) are of two clusters: leave out those from before a restore or a recovery")
        }
        let mapGroups: [[Configuration.Member]] = paths.compactMap {
            try? StoredReplica(directory: "\($0)/\(ReplicaPaths.mapFolder)").bootstrapMembersIfJoined
        }
        hasTwoMaps = Set(mapGroups.filter { !$0.isEmpty }).count > 1
        // Skip the directories that hold only the map, and no replica of a shard.
        let others = try paths.filter { try (try? ReplicaPaths.all(in: $0)) != nil || MapCopy.read($0) == nil }
        let directories = others.isEmpty ? paths : others
        let (all, damaged) = try Self.read(directories.flatMap { try DataPath.replicas(ofNode: $0) })
        let mapsAlone = try paths.filter { !directories.contains($0) }.compactMap { try MapCopy.read($0)?.map }
        let owners = try all.map(\.owner.cluster) + mapsAlone.map { try $0.rows.cluster(source: "the map").name }
        if let other = owners.first(where: { $0 != owners[0] }) {
            throw ExitFailure.configuration("the directories are of two clusters, \(owners[0]) and \(other)")
        }
        let map = try Self.newestMap(of: paths)
        directoriesWithoutMap = map == nil ? [] : try paths.filter { try MapCopy.read($0) == nil }
        let names = Set<String>(all.map(\.owner.shardName) + damaged.keys)
        let isGiven = map?.epoch ?? 0 <= ClusterMap.firstEpoch && Set(given.shards.map(\.name)) == names
        let cluster = try (isGiven ? nil : map)?.rows.cluster(source: "the map") ?? given
        if let unknown = names.subtracting((cluster.shards + cluster.removedShards).map(\.name)).min() {
            throw ExitFailure.configuration(
                "the directories have the shard \(unknown), which the cluster does not have: name the file that they ran with")
        }
        replicas = try (cluster.shards + cluster.removedShards.filter { !$0.isSplitCancelled }).compactMap { shard in
            let own = all.filter { $0.owner.shardName == shard.name && !$0.bootstrapMembersIfJoined.isEmpty }
            let unusable = try damaged[shard.name, default: []] + Self.quarantinedReplicas(shard, in: paths, aheadOf: own)
            let owner = ReplicaOwner(cluster, cluster.nodes[0], shard)
            if let found = try StoppedShard(owner, members: own, damaged: unusable, salvages: salvages) { return found }
            // A shard of a split or a merge may be missing, since it may never have started, or be empty. `KeyOwnership` checks that later.
            guard shard.source == nil, shard.target == nil, !salvages else { return nil }
            if shard.isAdded, all.contains(where: { $0.owner.shardName == shard.name && $0.awaitsBootstrap }) { return nil }
            throw ExitFailure.configuration(
                "\(directories.joined(separator: " and ")) has no table of \(shard.name): decree restore takes the directories of several nodes. "
                    + "If none has it, restore a backup, or save the other shards with --salvage"
            )
        }
        let begun = Set<String>(replicas.map(\.name))
        neverJoinedReplicas = all.filter { $0.bootstrapMembersIfJoined.isEmpty && begun.contains($0.owner.shardName) }
        (self.cluster, name) = (cluster, all.first?.owner.cluster ?? cluster.name)
    }

    /// Opens the replicas. The damaged ones are keyed by shard name.
    private static func read(_ directories: [String]) throws -> (intact: [StoredReplica], damaged: [String: [StoppedShard.DamagedReplica]])
    {
        var intact: [StoredReplica] = []
        var damaged: [String: [StoppedShard.DamagedReplica]] = [:]
        for directory in directories {
            do throws(StorageError) { intact.append(try StoredReplica(stopped: directory)) } catch {
                guard error.isAboutContents else { throw error }
                damaged[(directory as NSString).lastPathComponent, default: []].append((directory, error))
            }
        }
        return (intact, damaged)
    }

    /// The shard's quarantined replicas that may have writes that its present members lack.
    private static func quarantinedReplicas(_ shard: ShardDescription, in paths: [String], aheadOf members: [StoredReplica]) throws
        -> [StoppedShard
        .DamagedReplica]
    {
        guard !shard.isRemoved else { return [] }
        let last = members.filter(\.holdsShardData).map(\.lastLogSlot).max()
        return try paths.flatMap(ReplicaPaths.quarantinedFolders).map { "\($0)/\(shard.name)" }.filter(ReplicaPaths.isReplica)
            .filter { directory in try last.map { try ReplicaSalvage(replicaDirectory: directory).lastRecoverableSlot > $0 } ?? true }
            .map { ($0, StorageError(.damaged, "\($0) has been set aside")) }
    }

    /// Throws if a folder can't be read, since its replica may have writes that the others lack.
    private static func requireReadable(_ directory: String) throws {
        let files = FileManager.default
        guard let names = try? files.contentsOfDirectory(atPath: directory) else {
            throw ExitFailure.inputOutput("can't read \(directory): is it there, and a directory?")
        }
        for path in names.sorted().filter({ $0 != "lost+found" }).map({ "\(directory)/\($0)" }) {
            var isDirectory: ObjCBool = false
            if files.fileExists(atPath: path, isDirectory: &isDirectory), !isDirectory.boolValue { continue }
            guard (try? files.contentsOfDirectory(atPath: path)) == nil else { continue }
            throw ExitFailure.inputOutput(
                "can't read \(path), which may have the newest writes: make it readable, or keep it elsewhere to go on without it")
        }
    }

    /// Copies each shard's table to its `path`, and its log next to it.
    func shards(found: inout SalvageReport, report: (String) -> Void, path: (_ shard: String) -> String) throws -> [TableWithLog] {
        for directory in directoriesWithoutMap {
            report("\(directory) has no copy of the map: if all the others have missed a merge, leave them out, or its writes are lost")
        }
        if hasTwoMaps {
            report(
                "THE DIRECTORIES MAY BE OF TWO CLUSTERS: their maps have two histories; leave out those from before a restore or a recovery"
            )
        }
        for replica in neverJoinedReplicas { report("\(replica.directory) is left out: that replica has never been a member of its group") }
        for shard in cluster.shards where shard.isAdded && !replicas.contains(where: { $0.name == shard.name }) {
            report("\(shard.name): has not begun, as far as these directories show, and counts as empty")
        }
        let copies = try replicas.compactMap { try $0.copy(to: path($0.name), losses: &found.losses[$0.name], report: report) }
        guard !copies.isEmpty || !salvages else { throw ExitFailure.inputOutput("no shard has anything left to salvage: restore a backup") }
        return copies
    }

    /// The names of the shards that are salvaged from damaged replicas.
    var salvagedShardNames: [String] { replicas.filter(\.isSalvaged).map(\.name) }

    /// Returns the shards whose missing replicas could form a quorum by themselves. `ends` are the last slots that the restore needs.
    func shardsWithoutMajority(upTo ends: [String: Slot]) throws -> [String] {
        try replicas.filter { try ends[$0.name].map($0.lacksMajority) ?? false }.map(\.name)
    }

    /// Returns `path` if its node is stopped. Otherwise returns a copy at `folder`, which looks like the directory after a crash.
    static func directoryOrCopy(_ path: String, copyingTo folder: String) throws -> String {
        do throws(StorageError) {
            try NodeDirectoryLock(reading: path).release()
            return path
        } catch {
            guard error.kind == .inUse else { throw error }
        }
        try OutputFile.makeDirectories("\(folder)/\(ClusterDescription.mapName)")
        for directory in try DataPath.replicas(ofNode: path) {
            let replica = try StoredReplica(directory: directory)
            try OutputFile.makeDirectories("\(folder)/\(replica.owner.shardName)")
            try replica.copyFilesForRestore(to: "\(folder)/\(replica.owner.shardName)")
        }
        try StorageEnvironment.onRealFileSystem().fileSystem.copy(MapCopy.path(path), to: MapCopy.path(folder))
        return folder
    }

    /// Returns the newest map in `paths` as a cluster file. Only `tls` and the users come from `own`, a node's file that may be much older.
    static func currentClusterFile(_ own: ParsedFile, among paths: [String]) throws -> ParsedFile {
        guard let map = try newestMap(of: paths), map.epoch > ClusterMap.firstEpoch else { return own }
        return map.rows == own.rows ? own : try ParsedFile(text: map.rows.text(withAccessOf: own.text), name: "the map")
    }

    /// The newest map of `paths` as a cluster file, which lacks `tls` and the users. Nil if they have no map.
    static func mapFile(of paths: [String]) throws -> ParsedFile? {
        try newestMap(of: paths).map { try ParsedFile(text: $0.rows.text, name: "the map") }
    }

    /// The name of the node that owns the directory. Nil if none of its ledgers can be read.
    static func nodeName(of path: String) -> String? {
        let replicas = ["\(path)/\(ReplicaPaths.mapFolder)"] + ((try? ReplicaPaths.all(in: path)) ?? [])
        return replicas.lazy.compactMap { try? StoredReplica(directory: $0).owner.nodeName }.first
    }

    private static func newestMap(of paths: [String]) throws -> ClusterMap? {
        try paths.compactMap { try MapCopy.read($0)?.map }.max { $0.epoch < $1.epoch }
    }

    func chosenUpTo(in shard: String) -> Slot? { replicas.first { $0.name == shard }?.chosenUpTo }
}
