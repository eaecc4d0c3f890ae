import DecreeClient
import DecreeClusterFile
import DecreePaxos
import DecreeRESP
import DecreeSQLite
import DecreeStorage

/// A snapshot of a shard that one node made for a backup, and serves in chunks.
///
/// If the node fails, the error is `unavailable`, and another node can be tried.
struct OfferedSnapshot {
    /// The timeout for creating the snapshot. It is long, since a large table takes a while.
    private static let snapshotTimeoutSeconds: Int = 600
    private static let readTimeoutSeconds: Int = 30
    /// The most chunk reads in flight. Beyond that a replica answers `BUSY` (`SnapshotExchange.pendingBackupReadsMax`). They total 8 MiB,
    /// far below the node's limit on unread replies.
    private static let chunksInFlightMax: Int = 32

    let slot: Slot
    let byteCount: UInt64
    let node: String
    private let hash: UInt64
    private let shard: String
    private let source: any BackupSource

    /// Asks the node to make the snapshot. Its table must hold the slots up to `chosen`.
    init(_ shard: String, at node: String, atLeast chosen: UInt64, _ source: any BackupSource, meanwhile: () throws -> Void) throws {
        let reply: Reply
        switch try source.ask(node, ["SNAPSHOT", shard], seconds: Self.snapshotTimeoutSeconds, meanwhile: meanwhile) {
        case .success(let answer): reply = answer
        case .failure(let error): throw ExitFailure.unavailable("\(error)")
        }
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

    /// Downloads the snapshot, replacing the file at `path`. Also calls `meanwhile` after each chunk.
    func copy(to path: String, _ fileSystem: any StorageFileSystem, meanwhile: () throws -> Void) throws {
        var checksum = ChecksumStream()
        var offset: UInt64 = 0
        try fileSystem.delete(path)
        try readChunks(meanwhile: meanwhile) { bytes in
            guard offset.isMultiple(of: 8) else { throw Self.truncatedFailure }
            try fileSystem.write(bytes, to: path, at: offset)
            checksum.add(bytes)
            offset += UInt64(bytes.count)
            try meanwhile()
        }
        guard offset == byteCount, checksum.checksum == hash else {
            throw ExitFailure.unavailable("\(path): the download is damaged: its hash differs")
        }
    }

    /// Tells the node that its snapshot is damaged, so that it checks its own files.
    func reportDamage(meanwhile: () throws -> Void) throws {
        _ = try source.ask(
            node, ["SNAPSHOT", "CHECK", shard, String(slot.rawValue)], seconds: Self.readTimeoutSeconds, meanwhile: meanwhile)
    }

    private static let truncatedFailure = ExitFailure.unavailable("the snapshot ends early")

    /// Passes all chunks to `take`, in order.
    private func readChunks(meanwhile: () throws -> Void, take: ([UInt8]) throws -> Void) throws {
        var offset: UInt64 = 0
        // The node chooses the chunk size. So request the first chunk alone, and derive the other offsets from its size.
        var chunkBytes: UInt64?
        var inFlightMax = Self.chunksInFlightMax
        var progressedAt = source.milliseconds
        while offset < byteCount {
            let (start, step): (UInt64, UInt64) = (offset, chunkBytes ?? byteCount)
            let requests = RequestPipeline(count: Int((byteCount - start - 1) / step) + 1, inFlightMax: inFlightMax) {
                ["SNAPSHOT", "READ", shard, String(slot.rawValue), String(start + UInt64($0) * step)]
            }
            let failure: QueryError? = try source.ask(node, requests, seconds: Self.readTimeoutSeconds, meanwhile: meanwhile) { reply in
                guard case .bulk(let bytes) = reply, !bytes.isEmpty else { throw Self.truncatedFailure }
                if let chunkBytes, bytes.count != min(chunkBytes, byteCount - offset) { throw Self.truncatedFailure }
                try take(bytes)
                chunkBytes = chunkBytes ?? UInt64(bytes.count)
                offset += UInt64(bytes.count)
                progressedAt = source.milliseconds
            }
            guard let failure else { continue }
            guard failure.code == .busy, source.milliseconds < progressedAt + 1_000 * Int64(Self.readTimeoutSeconds) else {
                throw ExitFailure.unavailable("\(failure)")
            }
            // All backups of a shard share the replica's limit on pending reads, so send fewer at a time to leave some for the others.
            inFlightMax = max(1, inFlightMax / 2)
            try source.pause()
            try meanwhile()
        }
    }
}
