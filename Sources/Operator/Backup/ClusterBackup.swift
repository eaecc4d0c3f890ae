package import ClusterFile
import Foundation
import Glibc
import Node
import Paxos
import RESP
import ShardState
import Sharding
import Storage

/// `decree backup`: copies each shard's table, as of one slot, into a plain SQLite file. The node keeps serving while it streams the copy.
package struct ClusterBackup {
    private let access: NodeAccess
    private let out: String

    /// Making a snapshot of a large table takes a while.
    private static let snapshotTimeoutSeconds = 600
    private static let readTimeoutSeconds = 30

    /// `out` is a directory that does not exist yet. For a cluster with a single shard it may also be a file whose name ends in `.sqlite`.
    package init(access: NodeAccess, out: String) {
        self.access = access
        self.out = out
    }

    package func run() throws(ExitFailure) {
        let status = try ClusterStatus.gather(from: access)
        let shards = status.newestShards
        guard !FileManager.default.fileExists(atPath: out) else {
            throw .configuration("\(out) is there already: a backup is never written over anything; name another place")
        }
        if out.hasSuffix(".sqlite") {
            guard let shard = shards.first, shards.count == 1 else {
                throw .configuration("the cluster has \(shards.count) shards: name a directory, which gets a file for each")
            }
            _ = try copy(shard, to: out, status)
            return
        }
        guard mkdir(out, 0o755) == 0 else { throw OutputFile.failure("make", out) }
        do throws(ExitFailure) { try copy(shards, status) } catch {
            // This removes the directory only if it is empty.
            rmdir(out)
            throw error
        }
    }

    private func copy(_ shards: [StatusDocument.Shard], _ status: ClusterStatus) throws(ExitFailure) {
        let moved = try status.shardsWithMovedKeys()
        var manifest = BackupManifest(cluster: status.cluster, takenAt: Date().formatted(.iso8601), version: Version.text, shards: [])
        for shard in shards { manifest.shards.append(try copy(shard, to: "\(out)/\(shard.name).sqlite", status)) }
        // Only leaders report splits, and a shard may have no leader right now. So the copied files are checked too.
        let last = try ClusterStatus.gather(from: access)
        let hasNewShard = last.nodes.contains { $0.status?.shards.count ?? 0 > shards.count }
        guard try last.shardsWithMovedKeys().isSubset(of: moved), !hasNewShard, try splits(in: manifest).fitTogether else {
            throw ClusterStatus.keysAreMoving
        }
        let file = try OutputFile("\(out)/\(BackupManifest.name)")
        try file.write(Array((JSONText.of(manifest) + "\n").utf8))
        try file.finish()
        printNow("\(out) is whole: \(manifest.shards.count) shards")
    }

    private func splits(in manifest: BackupManifest) throws(ExitFailure) -> CopiedSplits {
        var transfers: [ShardID: KeyTransfers] = [:]
        for shard in manifest.shards {
            do throws(StorageError) {
                transfers[ShardID(name: shard.name)] = try StoredKeys(backup: "\(out)/\(shard.file)").transfers
            } catch { throw ExitFailure(error) }
        }
        return CopiedSplits(transfers)
    }

    /// Copies the shard from the node that was named, or else from another one that has a full replica. That node's table must hold everything that
    /// was chosen when the backup began.
    private func copy(_ shard: StatusDocument.Shard, to path: String, _ status: ClusterStatus) throws(ExitFailure) -> BackupManifest.Shard {
        let hosts = status.nodes.filter { $0.status?.shards.contains { $0.name == shard.name && $0.hasKeys } ?? false }.map(\.client)
        let chosen = status.chosenMax(shard.name)
        var reasons: [String] = []
        for client in hosts.filter({ $0 == access.endpoint }) + hosts.filter({ $0 != access.endpoint }) {
            do throws(ExitFailure) {
                let node = try Self.asking { () throws(QueryError) in try NodeClient(Address(client: client), access) }
                let offer = try Self.makeSnapshot(of: shard.name, atLeast: chosen, node)
                printNow("\(shard.name): slot \(offer.slot), \(offer.byteCount) bytes, from \(client)")
                return try receive(shard, offer, to: path, node)
            } catch {
                // If the file can't be written here, another node does not help.
                guard error.isUnavailable else { throw error }
                reasons.append("\(client): \(error)")
            }
        }
        throw .unavailable("no node gives a snapshot of \(shard.name): \(reasons.joined(separator: "; "))")
    }

    private struct Offer {
        let slot: UInt64
        let byteCount: UInt64
        let hash: UInt64
    }

    private static func makeSnapshot(of shard: String, atLeast chosen: UInt64, _ node: NodeClient) throws(ExitFailure) -> Offer {
        let reply = try asking { () throws(QueryError) in
            try node.ask(["DECREE", "SNAPSHOT", shard], timeoutSeconds: snapshotTimeoutSeconds)
        }
        guard case .array(let items) = reply, items.count == 3, case .integer(let slot) = items[0], case .integer(let byteCount) = items[1],
            case .bulk(let digits) = items[2], let hash = UInt64(String(decoding: digits, as: UTF8.self), radix: 16), slot >= 0,
            byteCount > 0
        else { throw .unavailable("the answer is no snapshot's: is it a Decree node of this version?") }
        guard slot >= chosen else { throw .unavailable("its table is behind: it ends at slot \(slot), and \(chosen) are chosen") }
        guard slot > 0 else { throw .unavailable("nothing has been chosen yet") }
        return Offer(slot: UInt64(slot), byteCount: UInt64(byteCount), hash: hash)
    }

    /// Keeps only one piece in memory. If the file can't be written, the backup ends. If the node fails, the caller tries another one.
    private func receive(
        _ shard: StatusDocument.Shard, _ offer: Offer, to path: String, _ node: NodeClient
    ) throws(ExitFailure) -> BackupManifest.Shard {
        var checksum = ChecksumStream()
        let file = try OutputFile(path)
        var offset: UInt64 = 0
        while offset < offer.byteCount {
            let arguments = ["DECREE", "SNAPSHOT", "READ", shard.name, String(offer.slot), String(offset)]
            let reply = try Self.asking { () throws(QueryError) in try node.ask(arguments, timeoutSeconds: Self.readTimeoutSeconds) }
            guard case .bulk(let bytes) = reply, !bytes.isEmpty else { throw .unavailable("the snapshot ends early") }
            try file.write(bytes)
            checksum.add(bytes)
            offset += UInt64(bytes.count)
        }
        guard offset == offer.byteCount, checksum.checksum == offer.hash else {
            throw .unavailable("\(path): what came is not what the node has: its hash differs")
        }
        try file.finish()
        return BackupManifest.Shard(
            name: shard.name, keys: shard.keys, file: "\(shard.name).sqlite", slot: offer.slot, bytes: offer.byteCount,
            hash: hexadecimal(offer.hash))
    }

    /// Runs `body` on a node's connection. A failure there lets the caller try another node.
    private static func asking<Value: ~Copyable>(_ body: () throws(QueryError) -> Value) throws(ExitFailure) -> Value {
        do { return try body() } catch { throw .unavailable("\(error)") }
    }
}
