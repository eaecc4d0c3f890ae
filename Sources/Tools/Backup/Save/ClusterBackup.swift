package import DecreeClient
import DecreeClusterFile
import DecreeNodeDirectory
import DecreeProcesses
import DecreeSQLite
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation
import Glibc

/// `decree backup`: writes each shard to a plain SQLite file, and saves the cluster file. The nodes keep serving.
package struct ClusterBackup {
    private typealias Copies = (shards: [ShardCopies.Copy], users: SavedUsers?)

    private static let electionWaitSeconds = 10.0

    private let access: NodeAccess
    private let out: String
    private let needsLeaders: Bool
    private let source: ConnectedNodes
    private let environment: StorageEnvironment = .onRealFileSystem()

    /// `out` is a new or empty directory, or `-`. For a cluster with a single shard it may also be a file whose name ends in `.sqlite`.
    package init(access: NodeAccess, out: String, needsLeaders: Bool) {
        (self.access, self.out, self.needsLeaders, source) = (access, out, needsLeaders, ConnectedNodes(access))
    }

    package func run() throws {
        let status = try statusWithLeaders()
        let shardCount = status.shardsOfNewestMap.count
        let began = source.wallMilliseconds
        if out.hasSuffix(".sqlite") {
            guard !FileManager.default.fileExists(atPath: out) else { throw BackupOutput.alreadyExistsFailure(out) }
            guard shardCount == 1 else {
                throw ExitFailure.configuration("the cluster has \(shardCount) shards: name a directory, which gets a file for each")
            }
            let directory = out.lastIndex(of: "/").map { String(out[...$0]) } ?? "."
            guard Glibc.access(directory, W_OK | X_OK) == 0 else { throw OutputFile.failure("write into", directory) }
            _ = try copy(status, in: directory) { [out] _ in out }
            return reportCompletion(status, began: began)
        }
        try BackupOutput.write(to: out) { try writeBackup($0, status) }
        reportCompletion(status, began: began)
    }

    /// The cluster's status, after waiting for elections. Throws before anything is written, so that the same command can be run again.
    private func statusWithLeaders() throws -> ClusterStatus {
        let deadline = Deadline(Self.electionWaitSeconds)
        while true {
            let status = try source.status()
            let leaderless = incompleteShards(status)
            if !needsLeaders || leaderless.isEmpty { return status }
            guard deadline.pause(milliseconds: 100) else {
                throw ExitFailure.unavailable(
                    "\(NameList.text(leaderless)) has no leader, so a backup may lack the last acknowledged writes: "
                        + "--without-majority accepts that")
            }
        }
    }

    /// Returns the shards without a leader, whose copies may lack writes. Empty if the backup fetches logs and `needsLeaders` is set, since
    /// a leader then confirms the end of each log.
    private func incompleteShards(_ status: ClusterStatus) -> [String] {
        status.shardNames.filter { status.leader(of: $0) == nil && !(needsLeaders && status.backupNeedsLogs) }
    }

    private func reportCompletion(_ status: ClusterStatus, began: UInt64) {
        let out = BackupOutput.name(of: out)
        let incomplete = incompleteShards(status)
        guard incomplete.isEmpty else {
            return printNow(
                "\(out) is written from \(status.title(access)), and may lack the last acknowledged writes: \(NameList.text(incomplete)) had no leader"
            )
        }
        source.reportBackupTime(until: began, in: status)
        printNow(
            "\(out) is \(needsLeaders ? "complete" : "written"): \(counted(status.shardNames.count, "shard")) of \(status.title(access))")
    }

    private func writeBackup(_ directory: String, _ status: ClusterStatus) throws {
        let takenAt = Date().formatted(.iso8601)
        let clusterFile = try SavedClusterFile.fetch(status, source)
        let (copies, users): Copies = try copy(status, in: directory) { "\(directory)/\($0).sqlite" }
        let shards: [BackupManifest.Shard] = try copies.map {
            try BackupManifest.shard($0.shard.name, keys: $0.shard.keys, slot: $0.slot, cut: $0.cut, in: directory)
        }
        switch clusterFile {
        case .success(let file): try OutputFile.write(SavedClusterFile.text(of: file), to: "\(directory)/\(SavedClusterFile.name)")
        case .failure(let reason): printNow("the backup gets no cluster file (\(reason)): keep yours for decree restore --config")
        }
        let incomplete = incompleteShards(status)
        try BackupManifest(
            cluster: status.cluster, takenAt: takenAt, version: Version.text, shards: shards,
            incomplete: incomplete.isEmpty ? nil : incomplete
        ).write(in: directory, users: users)
    }

    /// Copies the shards. The files get their final names only once all of them are complete.
    private func copy(_ status: ClusterStatus, in directory: String, to path: @escaping (String) -> String) throws -> Copies {
        let shards = ShardCopies(source, status, endpoint: access.endpoint, environment: environment) { path($0) + ".part" }
        let copies = try shards.take(needsLeaders: needsLeaders)
        defer { for name in status.shardNames { try? environment.fileSystem.delete(path(name) + ".part") } }
        for name in status.shardNames {
            try mapToExitFailure {
                try BackupTable(path: path(name) + ".part", environment: environment).eraseDeletedValues(keepingSessions: false)
            }
        }
        let users = try mapToExitFailure { try fetchUsers(scratchPath: path(ClusterDescription.mapName) + ".users.part") }
        if out.hasSuffix(".sqlite") { try mapToExitFailure { try users?.write(intoFile: out + ".part") } }
        do throws(StorageError) {
            for name in status.shardNames {
                try environment.fileSystem.sync(path(name) + ".part")
                try environment.fileSystem.rename(path(name) + ".part", to: path(name))
            }
            try environment.fileSystem.syncDirectory(directory)
        } catch { throw ExitFailure(error) }
        return (copies, users)
    }

    private func fetchUsers(scratchPath: String) throws -> SavedUsers? {
        var download = UsersDownload(source, scratchPath: scratchPath)
        var reason = "the cluster has no map yet"
        do { try download.catchUp(with: try source.status()) } catch let error as ExitFailure where error.isUnavailable {
            guard !needsLeaders else { throw ExitFailure.unavailable("\(error); --without-majority saves the keys without the users") }
            reason = "\(error)"
        }
        if download.users == nil { printNow("the backup gets no users of ACL SETUSER: \(reason)") }
        return download.users
    }
}
