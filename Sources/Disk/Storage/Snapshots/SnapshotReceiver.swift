import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState

/// Receives a peer's snapshot chunk by chunk, into `incoming-SLOT.part`. The progress file `incoming-SLOT.line` has the snapshot's slot,
/// size and hash, and how many bytes are durable. An interrupted transfer resumes from there, even after a restart.
struct SnapshotReceiver: Sendable {
    private let folderPath: String
    private let fileSystem: any StorageFileSystem
    private(set) var incoming: IncomingSnapshot?

    struct IncomingSnapshot: Hashable, Sendable {
        let offer: SnapshotDescriptor
        var storedBytes: UInt64 = 0
        fileprivate var syncedBytes: UInt64 = 0

        var isComplete: Bool { storedBytes == offer.byteCount }
    }

    /// A power failure loses at most this much of a transfer.
    private static let bytesBetweenSyncs: UInt64 = 4 << 20

    /// Resumes the transfer of an earlier process if its progress file is valid, and deletes the files of any other transfer.
    init(folderPath: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.folderPath = folderPath
        self.fileSystem = fileSystem
        for name in try fileSystem.names(in: folderPath).sorted() where name.hasPrefix("incoming-") {
            if incoming == nil, name.hasSuffix(".line"), let slot = UInt64(name.dropFirst(9).dropLast(5)) {
                incoming = try readProgressFile(Slot(slot))
            }
        }
        try deleteStaleFiles()
    }

    func partialFilePath(_ slot: Slot) -> String { "\(folderPath)/incoming-\(slot.rawValue).part" }
    private func progressFilePath(_ slot: Slot) -> String { "\(folderPath)/incoming-\(slot.rawValue).line" }

    /// Appends a chunk, and returns how many bytes of the snapshot are stored now. A chunk that would leave a gap, or that is stored
    /// already, is ignored.
    mutating func store(_ chunk: SnapshotChunk) throws(StorageError) -> UInt64 {
        let offer = SnapshotDescriptor(slot: Slot(chunk.slot), byteCount: chunk.byteCount, fileHash: chunk.hash)
        if incoming?.offer != offer { try beginTransfer(offer) }
        guard var incoming, chunk.offset == incoming.storedBytes, !chunk.bytes.isEmpty,
            chunk.offset + UInt64(chunk.bytes.count) <= offer.byteCount
        else { return incoming?.storedBytes ?? 0 }
        try fileSystem.write(chunk.bytes, to: partialFilePath(offer.slot), at: chunk.offset)
        incoming.storedBytes += UInt64(chunk.bytes.count)
        // Forget the transfer until the sync below succeeds. A failed sync may lose earlier chunks, and no later sync would report that.
        self.incoming = nil
        if incoming.isComplete || incoming.storedBytes >= incoming.syncedBytes + Self.bytesBetweenSyncs {
            try fileSystem.sync(partialFilePath(offer.slot))
            incoming.syncedBytes = incoming.storedBytes
            try writeProgressFile(incoming)
        } else if incoming.storedBytes.isMultiple(of: Self.bytesBetweenSyncs / 4) {
            try fileSystem.startWriteback(partialFilePath(offer.slot), upTo: incoming.storedBytes)
        }
        self.incoming = incoming
        return incoming.storedBytes
    }

    /// Moves the completely received file to `path`, and ends the transfer.
    mutating func moveReceivedFile(of slot: Slot, to path: String) throws(StorageError) {
        invariant(incoming?.offer.slot == slot && incoming?.isComplete == true, "only a completely received snapshot is installed")
        try fileSystem.rename(partialFilePath(slot), to: path)
        try fileSystem.delete(progressFilePath(slot))
        try fileSystem.syncDirectory(folderPath)
        incoming = nil
    }

    mutating func discardTransfer() throws(StorageError) {
        incoming = nil
        try deleteStaleFiles()
    }

    private mutating func beginTransfer(_ offer: SnapshotDescriptor) throws(StorageError) {
        try discardTransfer()
        try fileSystem.write([], to: partialFilePath(offer.slot), at: 0)
        let incoming = IncomingSnapshot(offer: offer)
        try writeProgressFile(incoming)
        try fileSystem.syncDirectory(folderPath)
        self.incoming = incoming
    }

    private func deleteStaleFiles() throws(StorageError) {
        let kept = incoming.map { [partialFilePath($0.offer.slot), progressFilePath($0.offer.slot)] } ?? []
        for name in try fileSystem.names(in: folderPath).sorted()
        where name.hasPrefix("incoming-") && !kept.contains(folderPath + "/" + name) {
            try fileSystem.delete(folderPath + "/" + name)
        }
    }

    /// Overwrites the progress file. Its one line has a fixed length and lies within one sector, so a crash leaves either the new line or
    /// the old one. The line ends with its own checksum.
    private func writeProgressFile(_ incoming: IncomingSnapshot) throws(StorageError) {
        let numbers = [incoming.offer.slot.rawValue, incoming.offer.byteCount, incoming.offer.fileHash, incoming.syncedBytes]
        let check = numbers.reduce(UInt64(0)) { Checksum.combine($0, $1) }
        let line = (numbers + [check]).map(hexadecimal).joined(separator: " ") + "\n"
        try fileSystem.write(Array(line.utf8), to: progressFilePath(incoming.offer.slot), at: 0)
        try fileSystem.sync(progressFilePath(incoming.offer.slot))
    }

    private func readProgressFile(_ slot: Slot) throws(StorageError) -> IncomingSnapshot? {
        guard let length = try fileSystem.byteCount(of: partialFilePath(slot)) else { return nil }
        let line = String(decoding: try fileSystem.read(progressFilePath(slot), at: 0, count: 200), as: UTF8.self)
        let numbers = line.split { $0 == " " || $0 == "\n" }.compactMap { UInt64($0, radix: 16) }
        guard numbers.count == 5, numbers.prefix(4).reduce(UInt64(0), { Checksum.combine($0, $1) }) == numbers[4],
            numbers[0] == slot.rawValue, numbers[3] <= min(length, numbers[1])
        else { return nil }
        let offer = SnapshotDescriptor(slot: slot, byteCount: numbers[1], fileHash: numbers[2])
        return IncomingSnapshot(offer: offer, storedBytes: numbers[3], syncedBytes: numbers[3])
    }
}
