/// Watches the free space on the disk that holds a replica's files, and keeps a reserve there in the file `DIR/RESERVE`. When SQLite finds the disk
/// full, the file is deleted: deletes and compaction free space, but need a little first (ADR 10).
///
/// All replicas of a node share the file. `DiskReserve` has the thresholds. A full disk stops being full only once the file exists again.
struct DiskSpace {
    private let directory: String
    private let reservePath: String
    private let reserve: DiskReserve
    private let fileSystem: any StorageFileSystem
    let snapshotSpace: SnapshotSpace
    private(set) var hasFreeSpace = true

    /// `directory` is the node's directory, which holds the reserve file.
    init(directory: String, _ environment: StorageEnvironment) {
        self.directory = directory
        reservePath = DiskReserve.path(in: directory)
        reserve = environment.limits.reserve
        fileSystem = environment.fileSystem
        snapshotSpace = SnapshotSpace(directory: directory, environment)
    }

    var isBelowReserve: Bool { fileSystem.freeBytes(in: directory).map { $0 < reserve.freeBytesToWrite } ?? false }

    /// Deletes the reserve file if the disk is too full to open the databases, which takes a little space.
    func releaseReserveIfTooFullToOpen() {
        guard let free = fileSystem.freeBytes(in: directory), free < reserve.freeBytesToOpen else { return }
        _ = fileSystem.releaseSpace(reservePath)
    }

    /// Returns the free bytes to pass to `update`, or nil if they are unknown. If writes would be refused, it first deletes snapshots to
    /// free space, which may take a while.
    func measureFreeBytes() -> UInt64? {
        guard let free = fileSystem.freeBytes(in: directory) else { return nil }
        return hasFreeSpace && free >= reserve.freeBytesToWrite ? free : snapshotSpace.freeSpaceForWrites() ?? free
    }

    /// Updates `hasFreeSpace` from a periodic measurement, and recreates the reserve file once there is space for it. Returns the new value
    /// of `hasFreeSpace`, or nil if it is unchanged.
    mutating func update(free: UInt64?) -> Bool? {
        guard let free else { return nil }
        var isKept = fileSystem.fileIdentity(of: reservePath) != nil
        var left = free
        if !isKept, free >= reserve.freeBytesToRecreate, fileSystem.reserveSpace(reservePath, byteCount: reserve.byteCount) {
            isKept = true
            left -= reserve.byteCount
        }
        if hasFreeSpace, left < reserve.freeBytesToWrite { return setHasFreeSpace(false) }
        if !hasFreeSpace, isKept, left >= reserve.freeBytesToResumeWrites { return setHasFreeSpace(true) }
        return nil
    }

    /// Records that SQLite has found the disk full, and deletes the reserve file. Returns the new value of `hasFreeSpace`, which is false,
    /// or nil if it was false already.
    mutating func recordDiskFull() -> Bool? {
        _ = fileSystem.releaseSpace(reservePath)
        return hasFreeSpace ? setHasFreeSpace(false) : nil
    }

    private mutating func setHasFreeSpace(_ hasFreeSpace: Bool) -> Bool {
        self.hasFreeSpace = hasFreeSpace
        return hasFreeSpace
    }
}
