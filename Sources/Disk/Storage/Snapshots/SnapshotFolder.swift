import Paxos
import Replica
import ShardState

/// The directory `DIR/shard/snapshots/`. It holds whole snapshots, each as `SLOT.sqlite` with its size and hash in `SLOT.hash`, and files that are to
/// become snapshots.
///
/// `SLOT.hash` also says whether a quorum had the same rows at the slot. Only then does the snapshot outlive the process, and may it become this
/// replica's own table.
///
/// SQLite opens a file here only to make it or to check it. No file changes once it has its name.
struct SnapshotFolder: Sendable {
    let path: String
    let fileSystem: any StorageFileSystem
    /// Newest first.
    private(set) var kept: [SnapshotOffer] = []
    /// Snapshots that were read since the last one was added. A transfer may still be reading them.
    private var inUse: Set<Slot> = []
    /// Snapshots whose bytes this process has checked against their hash.
    private var verified: Set<Slot> = []

    /// A copy of the table that is not complete yet.
    var makingPath: String { path + "/making.sqlite" }
    /// The file that is about to become the table.
    var adoptingPath: String { path + "/adopting.sqlite" }

    func filePath(_ slot: Slot) -> String { "\(path)/\(slot.rawValue).sqlite" }
    private func hashPath(_ slot: Slot) -> String { "\(path)/\(slot.rawValue).hash" }

    /// Deletes what an earlier process has left unfinished, except for a snapshot that was being received.
    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.path = path
        self.fileSystem = fileSystem
        try fileSystem.makeDirectory(path)
        let names = try fileSystem.names(in: path).sorted()
        try clearMaking()
        try clearAdopting()
        var slots = Set<Slot>()
        for name in names {
            let parts = name.split(separator: ".", omittingEmptySubsequences: false)
            if parts.count == 2, parts[1] == "sqlite" || parts[1] == "hash", let slot = UInt64(parts[0]) { slots.insert(Slot(slot)) }
        }
        for slot in slots.sorted(by: >) {
            if let line = try SnapshotLine(at: slot, in: path, fileSystem), line.isAgreed {
                kept.append(line.offer)
            } else {
                try delete(slot)
            }
        }
    }

    func clearMaking() throws(StorageError) { try clear("making.") }

    func clearAdopting() throws(StorageError) { try clear("adopting.") }

    private func clear(_ prefix: String) throws(StorageError) {
        for name in try fileSystem.names(in: path).sorted() where name.hasPrefix(prefix) { try fileSystem.delete(path + "/" + name) }
    }

    /// The newest snapshot at `slot` or above that a quorum has agreed on. Its bytes may not have been checked yet.
    func newestAgreed(atLeast slot: Slot) -> SnapshotOffer? { kept.first { $0.slot >= slot && $0.rows == nil } }

    func offer(at slot: Slot) -> SnapshotOffer? { kept.first { $0.slot == slot } }

    /// Makes the closed file at `makingPath` the snapshot of this state; durable on return. Beyond `countMax` it deletes the oldest snapshots, but
    /// none that is being read, and not the newest that a quorum has agreed on.
    mutating func keep(_ state: TableState, countMax: Int) throws(StorageError) -> SnapshotOffer {
        let slot = state.appliedUpTo
        try fileSystem.sync(makingPath)
        let size = try fileSystem.byteCount(of: makingPath) ?? 0
        let hash = try SnapshotHash.of(makingPath, byteCount: size, fileSystem)
        let rows = TableHash(slot: slot, value: state.rowsHash, isCopy: state.isCopy)
        let offer = SnapshotOffer(slot: slot, byteCount: size, hash: hash, rows: rows)
        try delete(slot)
        try fileSystem.write(SnapshotLine(offer: offer).bytes, to: hashPath(slot), at: 0)
        try fileSystem.sync(hashPath(slot))
        try fileSystem.rename(makingPath, to: filePath(slot))
        try fileSystem.syncDirectory(path)
        kept.append(offer)
        kept.sort { $0.slot > $1.slot }
        verified.insert(slot)
        let agreed = newestAgreed(atLeast: .none)?.slot
        for old in kept.dropFirst(max(1, countMax)) where !inUse.contains(old.slot) && old.slot != slot && old.slot != agreed {
            try delete(old.slot)
        }
        inUse = []
        return offer
    }

    /// Records that a quorum had the same rows at the snapshot's slot.
    mutating func agree(on slot: Slot) throws(StorageError) {
        guard let place = kept.firstIndex(where: { $0.slot == slot }), kept[place].rows != nil else { return }
        let offer = SnapshotOffer(slot: slot, byteCount: kept[place].byteCount, hash: kept[place].hash)
        // The new line is longer than the old one, and is written over it. Half of it is not a valid line, and the next start would delete the
        // snapshot.
        try fileSystem.write(SnapshotLine(offer: offer).bytes, to: hashPath(slot), at: 0)
        try fileSystem.sync(hashPath(slot))
        kept[place] = offer
    }

    mutating func delete(_ slot: Slot) throws(StorageError) {
        // A crash in between does no harm: a start deletes a hash without its file, and a file without its hash.
        try fileSystem.delete(filePath(slot))
        try fileSystem.delete(hashPath(slot))
        kept.removeAll { $0.slot == slot }
        verified.remove(slot)
        inUse.remove(slot)
    }

    /// Reads the whole file, unless this process has done so before. If the disk has changed the file, deletes it and returns false.
    mutating func isSound(_ offer: SnapshotOffer) throws(StorageError) -> Bool {
        if verified.contains(offer.slot) { return true }
        guard try fileSystem.byteCount(of: filePath(offer.slot)) == offer.byteCount,
            try SnapshotHash.of(filePath(offer.slot), byteCount: offer.byteCount, fileSystem) == offer.hash
        else {
            try delete(offer.slot)
            return false
        }
        verified.insert(offer.slot)
        return true
    }

    mutating func read(_ offer: SnapshotOffer, at offset: UInt64) throws(StorageError) -> [UInt8] {
        inUse.insert(offer.slot)
        return try fileSystem.read(filePath(offer.slot), at: offset, count: SnapshotChunk.bytesMax)
    }
}

/// The `Checksum` of a snapshot's whole file, read in pieces. Part of the disk and wire formats.
enum SnapshotHash {
    static func of(_ path: String, byteCount: UInt64, _ fileSystem: any StorageFileSystem) throws(StorageError) -> UInt64 {
        var hash = ChecksumStream()
        var offset: UInt64 = 0
        while offset < byteCount {
            let piece = try fileSystem.read(path, at: offset, count: SnapshotChunk.bytesMax)
            // The file is shorter than it was. Its hash is wrong, whatever the rest holds.
            guard !piece.isEmpty else { return ~hash.checksum }
            hash.add(piece)
            offset += UInt64(piece.count)
        }
        return hash.checksum
    }
}
