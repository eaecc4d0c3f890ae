import DecreeClient
import DecreeClusterFile
import DecreePaxos
import DecreeRESP
import DecreeSQLite
import DecreeStatus
import DecreeStorage

/// Has one node make a snapshot of a shard, copies that into a file, and checks it as a restore would. Only one piece is in memory at a time.
///
/// If the node fails, the error is `unavailable`, and another node may do.
struct SnapshotDownload {
    /// Making a snapshot of a large table takes a while.
    private static let makingSeconds: Int = 600
    private static let readingSeconds: Int = 30

    let slot: Slot
    let byteCount: UInt64
    let hash: UInt64
    private let shard: String
    let node: String
    private let source: any BackupSource

    /// The node's table must hold the slots up to `chosen`.
    private init(_ shard: String, at node: String, atLeast chosen: UInt64, _ source: any BackupSource, meanwhile: () throws -> Void) throws
    {
        let reply: Reply = try Self.reply(try source.ask(node, ["SNAPSHOT", shard], seconds: Self.makingSeconds, meanwhile: meanwhile))
        guard case .array(let items) = reply, items.count == 3, case .integer(let slot) = items[0], case .integer(let byteCount) = items[1],
            case .bulk(let digits) = items[2], let hash = UInt64(String(decoding: digits, as: UTF8.self), radix: 16), slot >= 0,
            byteCount > 0
        else { throw ExitFailure.unavailable("the answer is not a snapshot: is it a Decree node of this version?") }
        guard slot >= chosen else {
            throw ExitFailure.unavailable("its table is behind: it ends at slot \(slot), and \(chosen) are chosen")
        }
        guard slot > 0 else { throw ExitFailure.unavailable("nothing has been chosen yet") }
        self.slot = Slot(UInt64(slot))
        self.byteCount = UInt64(byteCount)
        self.hash = hash
        self.shard = shard
        self.node = node
        self.source = source
    }

    /// Copies a snapshot from the first node that gives one, beginning with `endpoint`. It calls `began` before each copy.
    static func copy(
        _ shard: String, of status: ClusterStatus, askingFirst endpoint: String, to path: String, _ source: any BackupSource,
        _ environment: StorageEnvironment, began: (SnapshotDownload) -> Void, meanwhile: () throws -> Void
    ) throws -> SnapshotDownload {
        let hosts: [String] = status.replicas(of: shard).filter(\.replica.hasKeys).map(\.node.client)
        var reasons: [String] = hosts.isEmpty ? ["none of those that answer has its table"] : []
        var pending: ArraySlice<String> = (hosts.filter { $0 == endpoint } + hosts.filter { $0 != endpoint })[...]
        var retried: Set<String> = []
        while let node = pending.popFirst() {
            do {
                let snapshot = try SnapshotDownload(
                    shard, at: node, atLeast: status.chosenMax(shard), source, meanwhile: meanwhile)
                source.report("\(shard): slot \(snapshot.slot), \(snapshot.byteCount) bytes, from \(node)")
                began(snapshot)
                // The snapshot may be damaged, or give way to clients' writes. Then the node makes another, or says how much room it needs.
                if retried.insert(node).inserted { pending.append(node) }
                try snapshot.copy(to: path, environment.fileSystem, meanwhile: meanwhile)
                try snapshot.check(BackupTable(path: path, environment: environment), meanwhile: meanwhile)
                return snapshot
            } catch let error as ExitFailure where error.isUnavailable {
                reasons.append("\(node): \(error)")
            }
        }
        throw ExitFailure.unavailable("no node gives a snapshot of \(shard): \(reasons.joined(separator: "; "))")
    }

    /// It calls `meanwhile` after each piece too.
    private func copy(to path: String, _ fileSystem: any StorageFileSystem, meanwhile: () throws -> Void) throws {
        var checksum = ChecksumStream()
        var offset: UInt64 = 0
        try fileSystem.delete(path)
        while offset < byteCount {
            let words: [String] = ["SNAPSHOT", "READ", shard, String(slot.rawValue), String(offset)]
            let reply: Reply = try Self.reply(try source.ask(node, words, seconds: Self.readingSeconds, meanwhile: meanwhile))
            guard case .bulk(let bytes) = reply, !bytes.isEmpty, offset.isMultiple(of: 8) else {
                throw ExitFailure.unavailable("the snapshot ends early")
            }
            try fileSystem.write(bytes, to: path, at: offset)
            checksum.add(bytes)
            offset += UInt64(bytes.count)
            try meanwhile()
        }
        guard offset == byteCount, checksum.checksum == hash else {
            throw ExitFailure.unavailable("\(path): the download is damaged: its hash differs")
        }
    }

    /// The hash shows only that the file is the node's. If the rows are damaged, the node has to learn of it.
    private func check(_ table: BackupTable, meanwhile: () throws -> Void) throws {
        do {
            try source.run({ try table.verifyIntegrity() }, meanwhile: meanwhile)
        } catch let error as StorageError where error.kind == .damaged {
            source.report("\(shard): the snapshot from \(node) is damaged, so that node should be checked with decree verify: \(error)")
            // A node of an older release refuses this.
            _ = try source.ask(
                node, ["SNAPSHOT", "CHECK", shard, String(slot.rawValue)], seconds: Self.readingSeconds, meanwhile: meanwhile)
            throw ExitFailure.unavailable("its snapshot is damaged: \(error)")
        }
    }

    private static func reply(_ result: Result<Reply, QueryError>) throws(ExitFailure) -> Reply {
        do { return try result.get() } catch { throw .unavailable("\(error)") }
    }
}
