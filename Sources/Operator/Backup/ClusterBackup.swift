import ClusterFile
import Foundation
import Glibc
import Node
import Paxos
import RESP
import Sharding
import Storage

/// `decree backup`: makes a plain SQLite file of each shard, and saves the cluster file. The nodes keep serving.
package struct ClusterBackup {
    private let access: NodeAccess
    private let out: String
    private let needsLeaders: Bool
    private let source: ConnectedNodes
    private let medium: StorageMedium = .operatingSystem()

    /// `out` is a directory that does not exist yet. For a cluster with a single shard it may also be a file whose name ends in `.sqlite`.
    package init(access: NodeAccess, out: String, needsLeaders: Bool) {
        (self.access, self.out, self.needsLeaders, source) = (access, out, needsLeaders, ConnectedNodes(access))
    }

    package func run() throws {
        let status: ClusterStatus = try source.status()
        let shardCount: Int = status.newestShards.count
        guard !FileManager.default.fileExists(atPath: out) else {
            throw ExitFailure.configuration("\(out) is there already: a backup is never written over anything; name another place")
        }
        if out.hasSuffix(".sqlite") {
            guard shardCount == 1 else {
                throw ExitFailure.configuration("the cluster has \(shardCount) shards: name a directory, which gets a file for each")
            }
            _ = try copy(status, in: out.lastIndex(of: "/").map { String(out[...$0]) } ?? ".") { [out] _ in out }
            return
        }
        guard mkdir(out, 0o755) == 0 else { throw OutputFile.failure("make", out) }
        do { try fillDirectory(status) } catch {
            // This removes the directory only if it is empty.
            rmdir(out)
            throw error
        }
    }

    private func fillDirectory(_ status: ClusterStatus) throws {
        let takenAt: String = Date().formatted(.iso8601)
        let clusterFile: ParsedFile? = try clusterFile(status)
        let shards: [BackupManifest.Shard] = try copy(status, in: out) { [out] in "\(out)/\($0).sqlite" }.map { copy in
            let file: String = "\(copy.shard.name).sqlite"
            let (byteCount, hash): (UInt64, UInt64) = try BackupManifest.measure("\(out)/\(file)")
            return BackupManifest.Shard(
                name: copy.shard.name, keys: copy.shard.keys, file: file, slot: copy.slot.rawValue, cut: copy.cut.rawValue,
                bytes: byteCount,
                hash: hexadecimal(hash))
        }
        if let clusterFile { try write(SavedClusterFile.text(of: clusterFile), to: SavedClusterFile.name) }
        let manifest: BackupManifest = BackupManifest(cluster: status.cluster, takenAt: takenAt, version: Version.text, shards: shards)
        try write(JSONText.of(manifest) + "\n", to: BackupManifest.name)
        printNow("\(out) is \(needsLeaders ? "whole" : "written"): \(shards.count) shards")
    }

    /// The files get their names once all of them are finished.
    private func copy(_ status: ClusterStatus, in directory: String, to path: @escaping (String) -> String) throws -> [ShardCopies.Copy] {
        let shards: ShardCopies = ShardCopies(source, status, endpoint: access.endpoint, medium: medium) { path($0) + ".part" }
        let copies: [ShardCopies.Copy] = try shards.take(needsLeaders: needsLeaders)
        do throws(StorageError) {
            for name in status.shardNames {
                try medium.fileSystem.sync(path(name) + ".part")
                try medium.fileSystem.rename(path(name) + ".part", to: path(name))
            }
            try medium.fileSystem.syncDirectory(directory)
        } catch { throw ExitFailure(error) }
        return copies
    }

    /// The file of a node that has the backup's shards, and of those the newest map. Without one the backup is still of use.
    private func clusterFile(_ status: ClusterStatus) throws -> ParsedFile? {
        let shards: [[String]] = status.newestShards.map { [$0.name, $0.keys] }
        let nodes: [ClusterStatus.Answer] = status.nodes.filter { $0.status != nil }
        var reason: String = "no node's file has these shards"
        for node in nodes.sorted(by: { $0.status?.map?.epoch ?? 0 > $1.status?.map?.epoch ?? 0 }) {
            switch try source.ask(node.client, ["CONFIG"], seconds: 5, meanwhile: {}) {
            case .success(let reply):
                let file: ParsedFile? = try? ParsedFile(text: reply.text ?? "")
                if file?.cluster.shards.map({ [$0.name, $0.keys.text] }) == shards { return file }
            case .failure(let error): reason = "\(error)"
            }
        }
        printNow("the backup gets no cluster file (\(reason)): keep yours for decree restore --config")
        return nil
    }

    private func write(_ text: String, to name: String) throws(ExitFailure) {
        let file: OutputFile = try OutputFile("\(out)/\(name)")
        try file.write(Array(text.utf8))
        try file.finish()
    }
}
