import ClusterFile
import Node
import Paxos
import ShardState
import Sharding
import Storage

/// The directories of stopped nodes of one cluster, as a restore reads them. No node starts there while this value lives.
struct StoppedNodes {
    /// As the nodes knew it.
    let cluster: ClusterDescription
    /// The given cluster file may have another one.
    let name: String
    /// For each shard, the full replica that has learnt the most, and the rest of its group.
    private let replicas: [(best: StoredReplica, others: [StoredReplica])]
    private let locks: [NodeLock]

    /// `given` is the restore's cluster file. It counts where the nodes had no map that `decree apply` has written.
    init(_ directories: [String], given: ClusterDescription) throws {
        locks = try directories.map { try NodeLock(reading: $0) }
        let all: [StoredReplica] = try directories.flatMap { try ReplicaPaths.all(in: $0) }.map { try StoredReplica(directory: $0) }
        if let other = all.first(where: { $0.owner.cluster != all[0].owner.cluster }) {
            throw ExitFailure.configuration("the directories are of two clusters, \(all[0].owner.cluster) and \(other.owner.cluster)")
        }
        let map: ClusterMap? = try directories.compactMap { try MapCopy.read($0)?.map }.max { $0.epoch < $1.epoch }
        let names: Set<String> = Set(all.map(\.owner.shardName))
        let isGiven: Bool = map?.epoch ?? 0 <= ClusterMap.firstEpoch && Set(given.shards.map(\.name)) == names
        let cluster: ClusterDescription = try (isGiven ? nil : map)?.rows.cluster(source: "the map") ?? given
        if let unknown = names.subtracting((cluster.shards + cluster.removedShards).map(\.name)).min() {
            throw ExitFailure.configuration(
                "the directories have the shard \(unknown), which the cluster does not have: name the file that they ran with")
        }
        replicas = try (cluster.shards + cluster.removedShards.filter { !$0.isCalledOff }).compactMap { shard in
            let own: [StoredReplica] = all.filter { $0.owner.shardName == shard.name && !$0.genesis.isEmpty }
            if let other = own.first(where: { $0.genesis != own[0].genesis }) {
                throw ExitFailure.configuration(
                    "\(own[0].owner.nodeName) and \(other.owner.nodeName) have two histories of \(shard.name), since one was restored or recovered: restore each by itself"
                )
            }
            if let best = own.filter(\.hasKeys).max(by: { $0.chosenUpTo < $1.chosenUpTo }) {
                return (best, own.filter { $0.tablePath != best.tablePath })
            }
            // A new shard may never have begun, and a merged one may be empty. `KeyHolders` finds out whether it had keys.
            guard shard.source == nil, shard.target == nil else { return nil }
            if shard.isAdded, all.contains(where: { $0.owner.shardName == shard.name && $0.isUnborn }) { return nil }
            throw ExitFailure.configuration(
                "\(directories.joined(separator: " and ")) has no table of \(shard.name): decree restore takes the directories of several nodes"
            )
        }
        (self.cluster, name) = (cluster, all.first?.owner.cluster ?? cluster.name)
    }

    /// Each table is a copy at its `path`, and its log lies beside it.
    func shards(report: (String) -> Void, path: (_ shard: String) -> String) throws(StorageError) -> [LoggedShard] {
        for shard in cluster.shards where shard.isAdded && !replicas.contains(where: { $0.best.owner.shardName == shard.name }) {
            report("\(shard.name): has not begun, as far as these directories show, and counts as empty")
        }
        var shards: [LoggedShard] = []
        for shard in cluster.shards { if let copy = try copy(shard.name, to: path(shard.name), report) { shards.append(copy) } }
        // A node that was away still has removed shards. Their old logs would hold the others back, so they count only for missing keys.
        for shard in cluster.removedShards.reversed() where replicas.contains(where: { $0.best.owner.shardName == shard.name }) {
            if try !hasAllKeys(of: shard, shards), let copy = try copy(shard.name, to: path(shard.name), report) { shards.append(copy) }
        }
        return shards
    }

    private func copy(_ name: String, to path: String, _ report: (String) -> Void) throws(StorageError) -> LoggedShard? {
        guard let (replica, others) = replicas.first(where: { $0.best.owner.shardName == name }) else { return nil }
        let table: BackupTable = BackupTable(path: path, medium: .operatingSystem())
        let log: BackupLog = try replica.copy(to: table, logPath: path + "-log", with: others, medium: .operatingSystem())
        if case let chosen = others.map(\.chosenUpTo).reduce(replica.chosenUpTo, max), chosen > log.last {
            report("\(name): ACKNOWLEDGED WRITES ARE MISSING: no directory has slot \(log.last.next), and \(chosen) slots were chosen")
        }
        return try LoggedShard(name: name, table: table, log: log)
    }

    /// Whether each key that has left the removed shard has reached one of `shards`.
    private func hasAllKeys(of removed: ShardDescription, _ shards: [LoggedShard]) throws(StorageError) -> Bool {
        var logs: [String: MoveLog] = [:]
        for shard in shards { logs[shard.name] = try MoveLog(shard.log, before: try shard.table.transfers()) }
        return cluster.history.stretches.filter { $0.holders.contains(removed.id) }.allSatisfy { stretch in
            let way: [ShardDescription] = stretch.holders.drop { $0 != removed.id }.compactMap { cluster.history[$0] }
            return zip(way, way.dropFirst()).contains { former, next in
                let isSplit: Bool = cluster.history.firstRange(of: next).contains(stretch.keys.lower)
                return logs[next.name]?.hasOpened(isSplit ? .first : .mergeFrom(former.id.rawValue)) == true
            }
        }
    }
}
