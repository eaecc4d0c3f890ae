import DecreeSQLite

/// Lets the write-ahead logs (WALs) of a node's files take turns with the reserve of a full disk (ADR 10).
///
/// A WAL keeps the disk space of its longest use, also that of a failed transaction. The WALs of many replicas would use up the reserve
/// for good. So one that has grown beyond its share is emptied. Any other keeps its space, since another program might take what it frees.
struct WALTrimmer {
    private let walPath: String
    private let fileSystem: any StorageFileSystem
    private let reserve: DiskReserve
    private let replicas: WriteMemoryBudget
    /// The WAL got so much space before the disk was full, and so not from the reserve.
    private var ownBytes: UInt64 = 0

    init(ofDatabase path: String, _ environment: StorageEnvironment) {
        walPath = path + "-wal"
        fileSystem = environment.fileSystem
        reserve = environment.limits.diskReserve
        replicas = environment.writeMemoryBudget
    }

    /// Notes the WAL's size while the disk has free space.
    mutating func recordOwnSpace() throws(StorageError) { ownBytes = try fileSystem.byteCount(of: walPath) ?? 0 }

    /// Empties the WAL if it holds more than its share of the reserve. If a reader prevents that, a later call tries again.
    mutating func trimIfGrown(_ connection: borrowing Connection) throws(StorageError) {
        let byteCount = try fileSystem.byteCount(of: walPath) ?? 0
        ownBytes = min(ownBytes, byteCount)
        let share = reserve.walBytesKeptOnFullDisk / UInt64(2 * replicas.replicaCount)
        if byteCount - ownBytes > share, try Database.tryTruncateWAL(connection) { ownBytes = 0 }
    }
}
