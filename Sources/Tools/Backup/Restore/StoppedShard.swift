import DecreeClusterFile
import DecreePaxos
import DecreeSQLite
import DecreeStorage

/// One shard's replicas in the directories of stopped nodes, and which of them a restore uses.
struct StoppedShard {
    typealias DamagedReplica = (directory: String, error: StorageError)

    private enum Source {
        /// The full replica with the highest chosen index, and the rest of its group.
        case intact(ReplicaRestoreSource, others: [StoredReplica])
        /// Salvage the shard from the best intact replica, and from the damaged replicas whose logs end later than any intact replica's.
        case salvage([ReplicaSalvage])
    }

    private let owner: ReplicaOwner
    private let source: Source
    private let damaged: [DamagedReplica]
    private let salvages: Bool

    /// Chooses the replicas to restore from. Nil if none has keys. Without `salvages`, throws if a replica is damaged and the intact ones
    /// may lack an acknowledged write.
    init?(_ owner: ReplicaOwner, members: [StoredReplica], damaged: [DamagedReplica], salvages: Bool) throws {
        if let other = members.first(where: { $0.bootstrapMembersIfJoined != members[0].bootstrapMembersIfJoined }) {
            throw ExitFailure.configuration(
                "\(members[0].owner.nodeName) and \(other.owner.nodeName) have two histories of \(owner.shardName), "
                    + "since one was restored, was recovered or began empty: restore each by itself")
        }
        var damaged = damaged
        var best: ReplicaRestoreSource?
        for replica in members.filter(\.holdsShardData).sorted(by: { $0.chosenUpTo > $1.chosenUpTo }) where best == nil {
            do throws(StorageError) { best = try ReplicaRestoreSource(of: replica) } catch {
                // When salvaging, any error but `.busy` counts as damage: a bad page can cause any. The salvage rejects unusable files.
                guard error.isAboutContents || salvages && error.kind != .busy else { throw error }
                damaged.append((replica.directory, error))
            }
        }
        let others = members.filter { $0.directory != best?.replica.directory }
        self.owner = owner
        self.damaged = damaged
        self.salvages = salvages
        if let first = damaged.first, try best.map({ try Self.hasAllAcknowledgedWrites($0.replica, others, damaged: damaged) }) != true {
            guard salvages else {
                throw ExitFailure.inputOutput(
                    "\(first.error.cause); that replica may have acknowledged writes: add the directories of other nodes, "
                        + StorageError.rescueAdvice(forReplica: first.directory))
            }
            let all = try damaged.map { try ReplicaSalvage(replicaDirectory: $0.directory, members: members) }
            let intact = try best.map { try ReplicaSalvage(replicaDirectory: $0.replica.directory, members: members) }
            let newer = all.filter { salvage in intact.map { $0.lastRecoverableSlot < salvage.lastRecoverableSlot } ?? true }
            if !newer.isEmpty {
                source = .salvage(newer + [intact].compactMap(\.self))
                return
            }
        }
        guard let best else { return nil }
        source = .intact(best, others: others)
    }

    var name: String { owner.shardName }

    var isSalvaged: Bool { if case .salvage = source { true } else { false } }

    /// The highest chosen index among the replicas. A witness may know of slots that no directory has.
    var chosenUpTo: Slot? {
        guard case .intact(let best, let others) = source else { return nil }
        return others.map(\.chosenUpTo).reduce(best.replica.chosenUpTo, max)
    }

    /// Whether writes up to `end` may be missing, because the replicas that are not available here could form a quorum by themselves.
    func lacksMajority(upTo end: Slot) throws(StorageError) -> Bool {
        guard case .intact(let best, let others) = source, end >= best.replica.chosenUpTo else { return false }
        return try !best.replica.intersectsEveryQuorum(with: others)
    }

    /// Copies the table to `path`, and the log beside it. Nil if a salvage finds nothing.
    func copy(to path: String, losses: inout TableLosses?, report: (String) -> Void) throws(StorageError) -> TableWithLog? {
        for replica in damaged { report("\(name) has a damaged replica: \(replica.error.cause)") }
        let table = BackupTable(path: path, environment: .onRealFileSystem())
        let logPath = path + "-log"
        let (log, found) =
            switch source {
            case .intact(let best, let others) where salvages: try best.salvageTableAndLog(to: table, logPath: logPath, with: others)
            case .intact(let best, let others): (try best.writeTableAndLog(to: table, logPath: logPath, with: others), TableLosses())
            case .salvage(let replicas): try ReplicaSalvage.salvageTableAndLog(bestOf: replicas, to: table, logPath: logPath, as: owner)
            }
        if salvages { losses = found }
        guard !isSalvaged || log.lastSlot > .none else {
            try StorageEnvironment.onRealFileSystem().fileSystem.delete(path)
            return nil
        }
        return try TableWithLog(name: name, table: table, log: log)
    }

    /// Whether the undamaged files have every acknowledged write. The log of a replica with a damaged table counts too, if it continues the
    /// table of `best` without a gap.
    private static func hasAllAcknowledgedWrites(_ best: StoredReplica, _ others: [StoredReplica], damaged: [DamagedReplica])
        throws(StorageError) -> Bool
    {
        // Check whether a damaged replica is ahead of all intact logs, as it can be if one of the intact directories is an older copy.
        var end = best.chosenUpTo
        for replica in [best] + others { _ = try replica.log.scanEntriesAndDamage(after: end) { end = $0.last?.slot ?? end } }
        guard !damaged.contains(where: { (try? ReplicaSalvage(replicaDirectory: $0.directory))?.lastRecoverableSlot ?? .none > end }) else {
            return false
        }
        guard others.allSatisfy({ $0.compactedUpTo <= best.chosenUpTo }) else { return false }
        return try best.intersectsEveryQuorum(with: others)
    }
}
