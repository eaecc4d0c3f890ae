import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState

/// The directory `DIR/shard/snapshots/`. It holds complete snapshots, each as `SLOT.sqlite` with its size and hash in `SLOT.hash`, and the
/// temporary files of a snapshot that is being made or installed.
///
/// `SLOT.hash` also says whether a quorum has confirmed the snapshot, by having the same rows at its slot. Only a confirmed snapshot
/// survives a restart, and may be used to rebuild this replica's own table.
///
/// SQLite opens a file here only to make it or to check it. No snapshot changes once it has its final name, but `SnapshotSpaceAllocator`
/// may delete it at any time to free disk space.
struct SnapshotFolder: Sendable {
    let path: String
    let fileSystem: any StorageFileSystem
    /// The complete snapshots in the folder, newest first.
    private(set) var snapshots: [SnapshotDescriptor] = []
    private var retentionStateBySlot: [Slot: SnapshotRetentionState] = [:]

    var snapshotInProgressPath: String { path + "/making.sqlite" }
    /// The path of a snapshot while it is being turned into the replica's table.
    var snapshotBeingInstalledPath: String { path + "/adopting.sqlite" }

    func filePath(_ slot: Slot) -> String { "\(path)/\(slot.rawValue).sqlite" }
    private func hashFilePath(_ slot: Slot) -> String { "\(path)/\(slot.rawValue).hash" }

    /// Deletes what an earlier process has left unfinished, except for a snapshot that was being received.
    init(path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        self.path = path
        self.fileSystem = fileSystem
        try fileSystem.makeDirectory(path)
        try deleteUnfinishedSnapshot()
        try deleteUnfinishedInstallation()
        let confirmed = try Self.confirmedSnapshots(in: path, fileSystem)
        for slot in try Self.slots(in: path, fileSystem) where !confirmed.contains(where: { $0.slot == slot }) { try delete(slot) }
        snapshots = confirmed
    }

    /// The snapshots that survive a restart, newest first. The caller still has to verify their files.
    static func confirmedSnapshots(in path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> [SnapshotDescriptor] {
        var offers: [SnapshotDescriptor] = []
        for slot in try slots(in: path, fileSystem) {
            if let line = try SnapshotHashFile(at: slot, in: path, fileSystem), line.isConfirmedByQuorum {
                offers.append(line.snapshotOffer)
            }
        }
        return offers
    }

    private static func slots(in path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) -> [Slot] {
        var slots = Set<Slot>()
        for name in try fileSystem.names(in: path) {
            let parts = name.split(separator: ".", omittingEmptySubsequences: false)
            if parts.count == 2, parts[1] == "sqlite" || parts[1] == "hash", let slot = UInt64(parts[0]) { slots.insert(Slot(slot)) }
        }
        return slots.sorted(by: >)
    }

    func deleteUnfinishedSnapshot() throws(StorageError) { try deleteFilesWithPrefix("making.") }

    func deleteUnfinishedInstallation() throws(StorageError) { try deleteFilesWithPrefix("adopting.") }

    private func deleteFilesWithPrefix(_ prefix: String) throws(StorageError) {
        for name in try fileSystem.names(in: path).sorted() where name.hasPrefix(prefix) { try fileSystem.delete(path + "/" + name) }
    }

    /// The newest snapshot at `slot` or above whose rows a quorum has confirmed. The caller still has to verify its file.
    func newestConfirmedByQuorum(atLeast slot: Slot) -> SnapshotDescriptor? {
        snapshots.first { $0.slot >= slot && $0.rowsHashAwaitingQuorum == nil }
    }

    subscript(slot: Slot) -> SnapshotRetentionState {
        get { retentionStateBySlot[slot] ?? SnapshotRetentionState() }
        set { retentionStateBySlot[slot] = newValue }
    }

    /// Whether the snapshot's file exists. If the lookup fails, the file counts as existing: it may be the only copy of its writes, and
    /// must not be deleted as missing.
    func snapshotFileExists(_ slot: Slot) -> Bool {
        if fileSystem.fileIdentity(of: filePath(slot)) != nil { return true }
        do { return try fileSystem.byteCount(of: filePath(slot)) != nil } catch { return true }
    }

    func snapshot(at slot: Slot) -> SnapshotDescriptor? { snapshots.first { $0.slot == slot } }

    /// Durably renames the synced file at `snapshotInProgressPath` to the snapshot at the slot of `state`. Then it deletes the oldest
    /// snapshots beyond `countMax`, except those being sent and the newest one that a quorum has confirmed.
    mutating func addFinishedSnapshot(_ state: TableState, byteCount size: UInt64, hash: UInt64, countMax: Int) throws(StorageError)
        -> SnapshotDescriptor
    {
        let slot = state.appliedUpTo
        let rows = TableHash(slot: slot, value: state.keyRowsChecksum, isFromUnverifiedSnapshot: state.isUnverifiedCopyFromPeer)
        let offer = SnapshotDescriptor(slot: slot, byteCount: size, fileHash: hash, rowsHashAwaitingQuorum: rows)
        try delete(slot)
        try fileSystem.write(SnapshotHashFile(snapshotOffer: offer).bytes, to: hashFilePath(slot), at: 0)
        try fileSystem.sync(hashFilePath(slot))
        try fileSystem.rename(snapshotInProgressPath, to: filePath(slot))
        try fileSystem.syncDirectory(path)
        snapshots.append(offer)
        snapshots.sort { $0.slot > $1.slot }
        retentionStateBySlot[slot] = SnapshotRetentionState(isCoveredByTable: true)
        let agreed = newestConfirmedByQuorum(atLeast: .none)?.slot
        for old in snapshots.dropFirst(max(1, countMax)) where old.slot < slot && old.slot != agreed {
            if !self[old.slot].isInTransfer { try delete(old.slot) }
        }
        return offer
    }

    /// Records that a quorum of replicas had the same rows as this snapshot at its slot, so that it may be used to rebuild the table.
    mutating func markConfirmedByQuorum(at slot: Slot) throws(StorageError) {
        guard let index = snapshots.firstIndex(where: { $0.slot == slot }), snapshots[index].rowsHashAwaitingQuorum != nil else { return }
        let offer = SnapshotDescriptor(slot: slot, byteCount: snapshots[index].byteCount, fileHash: snapshots[index].fileHash)
        // Overwrite the hash file in place: the new line is longer, so nothing of the old one remains. A torn write leaves an invalid line,
        // and the next start then deletes the snapshot.
        try fileSystem.write(SnapshotHashFile(snapshotOffer: offer).bytes, to: hashFilePath(slot), at: 0)
        try fileSystem.sync(hashFilePath(slot))
        snapshots[index] = offer
    }

    mutating func delete(_ slot: Slot) throws(StorageError) {
        // A crash between the two deletions does no harm: the next start deletes whichever file is left.
        try fileSystem.delete(filePath(slot))
        try fileSystem.delete(hashFilePath(slot))
        snapshots.removeAll { $0.slot == slot }
        retentionStateBySlot[slot] = nil
    }

    /// Reads the whole snapshot, and returns whether it still has its size and hash. If not, it also deletes the snapshot.
    mutating func verifyOrDelete(_ offer: SnapshotDescriptor) throws(StorageError) -> Bool {
        guard try fileSystem.byteCount(of: filePath(offer.slot)) == offer.byteCount,
            try SnapshotHash.ofFile(filePath(offer.slot), byteCount: offer.byteCount, fileSystem) == offer.fileHash
        else {
            try delete(offer.slot)
            return false
        }
        return true
    }

    /// Returns the snapshot's chunk at `offset`. If the file turns out to be damaged, deletes it and returns nil.
    mutating func readChunk(_ offer: SnapshotDescriptor, at offset: UInt64) throws(StorageError) -> [UInt8]? {
        // A snapshot is normally verified when it is offered. A peer that resumes a download after this node's restart skips that step, so
        // verify the file here.
        if self[offer.slot].transferStage == .unused, try !verifyOrDelete(offer) { return nil }
        let bytes = try fileSystem.read(filePath(offer.slot), at: offset, count: SnapshotChunk.bytesMax)
        let end = offset + UInt64(bytes.count)
        guard end == min(offer.byteCount, offset + UInt64(SnapshotChunk.bytesMax)) else {
            try delete(offer.slot)
            return nil
        }
        self[offer.slot].transferStage = end == offer.byteCount ? .sent : .beingRead
        return bytes
    }

    /// Deletes the snapshots that have been unused for long and are older than the log's first entry. Nothing can bring them up to date,
    /// since the entries that follow them are compacted. A snapshot that is ahead of the table is kept.
    mutating func deleteObsoleteSnapshots(tableAppliedUpTo coveredUpTo: Slot, compactedUpTo: Slot) throws(StorageError) {
        for slot in snapshots.map(\.slot) {
            self[slot].retentionChecksSinceLastUse += 1
            if slot <= coveredUpTo { self[slot].isCoveredByTable = true }
            if !snapshotFileExists(slot) || self[slot].isCoveredByTable && self[slot].isLongUnused && slot < compactedUpTo {
                try delete(slot)
            }
        }
    }

    /// The snapshots that may be deleted to free disk space, because the table has all their writes. The oldest comes first.
    func deletableSnapshots(onNotice noticed: @escaping @Sendable (String) -> Void) -> [SnapshotSpaceAllocator.DeletableSnapshot] {
        snapshots.reversed().filter { self[$0.slot].isCoveredByTable }.map {
            SnapshotSpaceAllocator.DeletableSnapshot(
                path: filePath($0.slot), byteCount: $0.byteCount, isInTransfer: self[$0.slot].isInTransfer,
                isOfferedForTransfer: self[$0.slot].isOfferedButUnread, onDeletion: noticed)
        }
    }
}

/// Computes the `Checksum` of a snapshot's whole file, chunk by chunk. The result is part of the disk and wire formats.
enum SnapshotHash {
    /// Returns the file's hash. It also verifies each page against `checksums`, and adds the checksums that are still unknown there. If
    /// `shouldContinue` returns false, reading stops and the result is meaningless.
    static func ofFile(
        _ path: String, byteCount: UInt64, _ fileSystem: any StorageFileSystem, checksums: PageChecksums? = nil,
        while shouldContinue: () -> Bool = { true }
    )
        throws(StorageError) -> UInt64
    {
        var hash = ChecksumStream()
        var offset: UInt64 = 0
        while offset < byteCount, shouldContinue() {
            let chunk = try fileSystem.read(path, at: offset, count: SnapshotChunk.bytesMax)
            // The file is shorter than expected, so return a hash that will not match.
            guard !chunk.isEmpty else { return ~hash.checksum }
            guard checksums?.check(chunk, at: offset) != false else { throw .damaged(path, "it is not what was written") }
            hash.add(chunk)
            offset += UInt64(chunk.count)
        }
        return hash.checksum
    }
}
