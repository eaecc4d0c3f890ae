import DecreeSQLite
import Synchronization

/// Watches the free space on the disk that holds a replica's files, and holds some space back in the placeholder file `DIR/RESERVE`. That
/// file is deleted when SQLite finds the disk full, since deleting keys and compacting the log need a little space before they free any
/// (ADR 10).
///
/// All replicas of a node share the file. Whether writes are accepted follows from the disk alone, so a restart does not change it.
/// `DiskReserve` has the thresholds.
struct FreeSpaceMonitor {
    /// Held while the reserve file is created, so that other replicas don't see a file whose creation is about to fail.
    private static let reserveCreationLock = Mutex(())

    private let nodeDirectory: String
    private let reserveFilePath: String
    private let reserve: DiskReserve
    private let fileSystem: any StorageFileSystem
    let snapshotSpaceAllocator: SnapshotSpaceAllocator
    private(set) var hasFreeSpace = true

    init(nodeDirectory: String, _ environment: StorageEnvironment) {
        self.nodeDirectory = nodeDirectory
        reserveFilePath = DiskReserve.path(in: nodeDirectory)
        reserve = environment.limits.diskReserve
        fileSystem = environment.fileSystem
        snapshotSpaceAllocator = SnapshotSpaceAllocator(nodeDirectory: nodeDirectory, environment)
    }

    var isTooFullForWrites: Bool { fileSystem.freeBytes(in: nodeDirectory).map { $0 < reserve.freeBytesToAcceptWrites } ?? false }

    var isTooFullToResumeWrites: Bool { fileSystem.freeBytes(in: nodeDirectory).map { $0 < reserve.freeBytesToResumeWrites } ?? false }

    /// Deletes the reserve file if the disk is nearly full, since even opening the databases needs a little space.
    func releaseReserveIfTooFullToOpen() {
        guard let free = fileSystem.freeBytes(in: nodeDirectory), free < reserve.freeBytesToOpenDatabases else { return }
        releaseReserve()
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
        let left = Self.reserveCreationLock.withLock { _ in freeBytesAfterRecreatingReserve(free) }
        if hasFreeSpace, left < reserve.freeBytesToAcceptWrites { return setAndReturnHasFreeSpace(false) }
        if !hasFreeSpace, left >= reserve.freeBytesToResumeWrites { return setAndReturnHasFreeSpace(true) }
        return nil
    }

    /// Recreates a missing reserve file if there is space, and returns the free bytes left. Returns 0 if a used-up quota prevents it.
    private func freeBytesAfterRecreatingReserve(_ free: UInt64) -> UInt64 {
        guard free >= reserve.freeBytesToRecreateReserve, fileSystem.fileIdentity(of: reserveFilePath) == nil else { return free }
        do throws(StorageError) {
            try fileSystem.preallocateFile(reserveFilePath, byteCount: reserve.byteCount)
            return free - reserve.byteCount
        } catch {
            return error.kind == .full ? 0 : free
        }
    }

    /// Deletes the reserve file, and returns whether there was one.
    @discardableResult func releaseReserve() -> Bool { fileSystem.tryDeleteFile(reserveFilePath) }

    /// Records that SQLite has found the disk full, and frees space by deleting the reserve file. Returns the new value of `hasFreeSpace`
    /// (false) if it has changed, and otherwise nil.
    mutating func releaseReserveAndMarkFull() -> Bool? {
        releaseReserve()
        return hasFreeSpace ? setAndReturnHasFreeSpace(false) : nil
    }

    private mutating func setAndReturnHasFreeSpace(_ hasFreeSpace: Bool) -> Bool {
        self.hasFreeSpace = hasFreeSpace
        return hasFreeSpace
    }
}
