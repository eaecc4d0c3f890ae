import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import Glibc

/// Checks a node's directory: its owner, whether the node could start there, and the disk's free space.
struct DirectoryFindings {
    let all: [CheckFinding]
    /// Whether a node is running in the directory.
    let isInUse: Bool
    private(set) var startFailure: ExitFailure?

    init(of directory: String, cluster: ClusterDescription, node: NodeDescription) {
        // A node creates its directory, but not the parent.
        let existingPath = FileLookup.mayExist(directory) ? directory : Self.parent(of: directory)
        var directoryInUseNote: CheckFinding?
        var findings: [CheckFinding] = []
        do throws(ExitFailure) {
            try Self.checkIsWritable(existingPath)
            if existingPath == directory { directoryInUseNote = try Self.directoryInUseNote(of: directory, cluster) }
            findings = try Self.replicaFindings(in: directory, cluster, node)
        } catch {
            findings = [.problem(error)]
            startFailure = error
        }
        isInUse = directoryInUseNote != nil
        all =
            [directoryInUseNote].compactMap { $0 } + findings
            + [Self.freeSpaceFinding(in: existingPath, reserve: cluster.settings.diskReserveBytes)].compactMap { $0 }
    }

    private static func parent(of directory: String) -> String {
        let path = directory.hasSuffix("/") ? String(directory.dropLast()) : directory
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    private static func checkIsWritable(_ path: String) throws(ExitFailure) {
        // The trailing dot makes the call fail for anything but a directory.
        guard access(path + "/.", W_OK | X_OK) != 0 else { return }
        guard errno != ENOENT else { throw .inputOutput("\(path) is missing: make it first, since a node makes only its own directory") }
        throw .inputOutput("this user can't write into \(path): \(String(cString: strerror(errno)))")
    }

    /// A note that names the process using the directory, or nil if none does.
    private static func directoryInUseNote(of directory: String, _ cluster: ClusterDescription) throws(ExitFailure) -> CheckFinding? {
        do throws(StorageError) {
            try NodeStorage.checkDirectoryMatchesCluster(directory, cluster)
            // The lock is released immediately, so that it does not keep a node from starting.
            _ = try NodeDirectoryLock(reading: directory)
            return nil
        } catch {
            guard error.kind == .inUse else { throw ExitFailure(error) }
            return .note("\(error). Its ports are not checked")
        }
    }

    /// One finding for each replica, or one for a directory that has none.
    private static func replicaFindings(
        in directory: String, _ cluster: ClusterDescription, _ node: NodeDescription
    ) throws(ExitFailure) -> [CheckFinding] {
        let folders = ReplicaFolders(in: directory)
        let lostShardNames: [String]
        do throws(StorageError) { lostShardNames = try folders.lostShardNames(of: cluster, at: node) } catch { throw ExitFailure(error) }
        let isOld = !lostShardNames.isEmpty || cluster.shards.contains { ReplicaPaths.isReplica("\(directory)/\($0.name)") }
        guard isOld else { return [.intact("\(directory) is new: the node starts without data")] }
        var findings: [CheckFinding] = []
        var stored: [ShardID: StoredKeyLookup?] = [:]
        for shard in NodeStorage.localShardIndexes(directory, cluster, node).map({ cluster.shards[$0] }) {
            let path = "\(directory)/\(shard.name)"
            stored.updateValue(nil, forKey: shard.id)
            guard ReplicaPaths.isReplica(path) else {
                findings.append(
                    .note("\(path) has no ledger: the replica has no vote until its group is new, too, or decree replace gives it one"))
                continue
            }
            guard access(path + "/ledger.sqlite", R_OK | W_OK) == 0 || errno == ENOENT else {
                throw .inputOutput("this user can't write \(path)/ledger.sqlite: \(String(cString: strerror(errno)))")
            }
            do throws(StorageError) {
                let replica = try StoredReplica(directory: path)
                try replica.owner.checkMatches(ReplicaOwner(cluster, node, shard), path: path)
                findings.append(finding(replica))
                if replica.identity.incarnation.isWitness {
                    stored[shard.id] = nil
                } else {
                    stored[shard.id] = try StoredKeyLookup(replica)
                }
            } catch {
                guard error.kind == .damaged, folders.shouldQuarantine(damaged: shard, of: cluster) else { throw ExitFailure(error) }
                findings.append(.note("\(path) is damaged, and the node goes on without it: decree verify says more"))
            }
        }
        do throws(StorageError) {
            return findings + (try RangeCheck(cluster, shards: stored).run()).map { .note($0) }
        } catch {
            throw ExitFailure(error)
        }
    }

    private static func finding(_ replica: StoredReplica) -> CheckFinding {
        let text = "\(replica.directory) belongs to \(replica.owner.nodeName), started \(counted(replica.identity.boot.count, "time"))"
        return replica.membershipStage == .notMember ? .note("\(text), and does not vote: run decree replace") : .intact(text)
    }

    private static func freeSpaceFinding(in existingPath: String, reserve: Int) -> CheckFinding? {
        guard let free = StorageEnvironment.onRealFileSystem().fileSystem.freeBytes(in: existingPath) else { return nil }
        let text = "\(free >> 20) MiB are free on the disk"
        return free < UInt64(reserve) ? .note("\(text), less than disk-reserve (\(reserve >> 20) MiB): writes are refused") : .intact(text)
    }
}
