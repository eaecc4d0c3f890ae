/// Watches the free space on the disk that holds a replica's files, and holds some space back in the placeholder file `DIR/RESERVE`. That
/// file is deleted when SQLite finds the disk full, since deleting keys and compacting the log need a little space before they free any
/// (ADR 10).
///
/// All replicas of a node share the file. After a full disk, writes are accepted again only once the file has been recreated. `DiskReserve`
/// has the thresholds.
struct FreeSpaceMonitor {
    private let nodeDirectory: String
    private let reserveFilePath: String
    private let reserve: DiskReserve
    private let fileSystem: any StorageFileSystem
    let snapshotSpaceAllocator: SnapshotSpaceAllocator
    private(set) var hasFreeSpace = true

    /// Creates a monitor for the disk that holds the node's data directory.
    init(nodeDirectory: String, _ environment: StorageEnvironment) {
        self.nodeDirectory = nodeDirectory
        reserveFilePath = DiskReserve.path(in: nodeDirectory)
        reserve = environment.limits.diskReserve
        fileSystem = environment.fileSystem
        snapshotSpaceAllocator = SnapshotSpaceAllocator(nodeDirectory: nodeDirectory, environment)
    }

    var isTooFullForWrites: Bool { fileSystem.freeBytes(in: nodeDirectory).map { $0 < reserve.freeBytesToAcceptWrites } ?? false }

    /// Deletes the reserve file if the disk is nearly full, since even opening the databases needs a little space.
    func releaseReserveIfTooFullToOpen() {
        guard let free = fileSystem.freeBytes(in: nodeDirectory), free < reserve.freeBytesToOpenDatabases else { return }
        _ = fileSystem.tryDeleteFile(reserveFilePath)
    }

    /// Returns the free disk space in bytes, or nil if it is unknown. If there is too little to accept writes, it first deletes snapshots,
    /// which can be slow.
    func reclaimAndMeasureFreeBytes() -> UInt64? {
        guard let free = fileSystem.freeBytes(in: nodeDirectory) else { return nil }
        return hasFreeSpace && free >= reserve.freeBytesToAcceptWrites ? free : snapshotSpaceAllocator.reclaimAndCountFreeBytes() ?? free
    }

    /// Updates `hasFreeSpace` from a periodic measurement, and recreates the reserve file once there is space for it. Returns the new value
    /// of `hasFreeSpace`, or nil if it is unchanged.
    mutating func updateHasFreeSpace(free: UInt64?) -> Bool? {
        guard let free else { return nil }
        var isKept = fileSystem.fileIdentity(of: reserveFilePath) != nil
        var left = free
        if !isKept, free >= reserve.freeBytesToRecreateReserve, fileSystem.preallocateFile(reserveFilePath, byteCount: reserve.byteCount) {
            isKept = true
            left -= reserve.byteCount
        }
        if hasFreeSpace, left < reserve.freeBytesToAcceptWrites { return setAndReturnHasFreeSpace(false) }
        if !hasFreeSpace, isKept, left >= reserve.freeBytesToResumeWrites { return setAndReturnHasFreeSpace(true) }
        return nil
    }

    /// Records that SQLite has found the disk full, and frees space by deleting the reserve file. Returns false if `hasFreeSpace` has just
    /// changed to false, and nil if it was false already.
    mutating func releaseReserveAndMarkFull() -> Bool? {
        _ = fileSystem.tryDeleteFile(reserveFilePath)
        return hasFreeSpace ? setAndReturnHasFreeSpace(false) : nil
    }

    private mutating func setAndReturnHasFreeSpace(_ hasFreeSpace: Bool) -> Bool {
        self.hasFreeSpace = hasFreeSpace
        return hasFreeSpace
    }
}
