import DecreeSQLite

/// Truncates a write-ahead log (WAL) on a full disk, so that all WALs of a node can share the space freed by the reserve file (ADR 10).
///
/// A WAL file never shrinks by itself, even after a failed transaction, so the WALs of many replicas would permanently use up the reserve.
/// Only a WAL that has outgrown its share is truncated. The others keep their space, since another program might take it if it were freed.
struct WALTrimmer {
    private let walPath: String
    private let fileSystem: any StorageFileSystem
    private let reserve: DiskReserve
    private let writeMemoryBudget: WriteMemoryBudget
    /// The WAL's size before the disk became full. Only growth beyond this size counts against its share of the reserve.
    private var sizeBeforeDiskWasFull: UInt64 = 0

    init(ofDatabase path: String, _ environment: StorageEnvironment) {
        walPath = path + "-wal"
        fileSystem = environment.fileSystem
        reserve = environment.limits.diskReserve
        writeMemoryBudget = environment.writeMemoryBudget
    }

    /// Records the WAL's current size as the baseline for `trimIfGrown`. Call it only while the disk has free space.
    mutating func recordBaselineSize() throws(StorageError) { sizeBeforeDiskWasFull = try fileSystem.byteCount(of: walPath) ?? 0 }

    /// Empties the WAL if it holds more than its share of the reserve. If a reader prevents that, a later call tries again.
    mutating func trimIfGrown(_ connection: borrowing Connection) throws(StorageError) {
        let byteCount = try fileSystem.byteCount(of: walPath) ?? 0
        sizeBeforeDiskWasFull = min(sizeBeforeDiskWasFull, byteCount)
        let share = reserve.walBytesKeptOnFullDisk / UInt64(2 * writeMemoryBudget.replicaCount)
        if byteCount - sizeBeforeDiskWasFull > share, try Database.tryTruncateWAL(connection) { sizeBeforeDiskWasFull = 0 }
    }
}
