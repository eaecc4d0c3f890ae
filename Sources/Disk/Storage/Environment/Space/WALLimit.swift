import DecreeSQLite

/// Keeps a long-running read transaction from filling the disk. SQLite can't restart a write-ahead log (WAL) while a connection reads from
/// it, and appends instead. Once the WAL is long and disk space is low, writes wait until SQLite can restart it.
struct WALLimit {
    private let frameLimitOnLowDiskSpace: Int
    /// The write-ahead log length, in frames, below which writes never wait. Even a short read transaction can make the log this long.
    private let framesAlwaysAllowed: Int
    private let lowSpaceThresholdBytes: UInt64
    private let fileSystem: any StorageFileSystem

    init(frameLimitOnLowDiskSpace: Int, _ environment: StorageEnvironment) {
        self.frameLimitOnLowDiskSpace = frameLimitOnLowDiskSpace
        framesAlwaysAllowed = min(
            frameLimitOnLowDiskSpace, max(Int(environment.limits.diskReserve.walBytesAllowedOnFullDisk) / DatabaseKind.pageBytes, 256))
        lowSpaceThresholdBytes = environment.limits.freeBytesMinForWALGrowth ?? environment.limits.diskReserve.lowSpaceThresholdBytes
        fileSystem = environment.fileSystem
    }

    /// Returns whether a write transaction may begin. If a reader has made the write-ahead log too long, this tries to truncate it, and
    /// waits for that reader up to the connection's busy timeout.
    func tryBringWALWithinLimit(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard isWALTooLong(connection) else { return true }
        // Truncate the write-ahead log, so that the next write starts it from the beginning.
        return try connection.checkpoint(.truncate).isComplete
    }

    func isDiskSpaceLow(_ connection: borrowing Connection) -> Bool { freeBytes(connection) ?? 0 < lowSpaceThresholdBytes }

    /// Whether the disk has space for twice `count` frames, so that the write-ahead log can grow by `count` and leave as much free.
    func hasFreeSpace(forFrames count: Int64, _ connection: borrowing Connection) -> Bool {
        freeBytes(connection) ?? .max >= 2 * UInt64(clamping: count) * UInt64(DatabaseKind.pageBytes)
    }

    private func isWALTooLong(_ connection: borrowing Connection) -> Bool {
        let frames = connection.walFrameCount
        guard frames >= framesAlwaysAllowed else { return false }
        let free = freeBytes(connection)
        if frames >= frameLimitOnLowDiskSpace, free ?? 0 < lowSpaceThresholdBytes { return true }
        // The write-ahead log is also too long once it is as large as the remaining free space. The other replicas on this disk need that
        // space to delete keys.
        return free ?? .max <= UInt64(frames) * UInt64(DatabaseKind.pageBytes)
    }

    private func freeBytes(_ connection: borrowing Connection) -> UInt64? {
        fileSystem.freeBytes(in: FileSystem.parentDirectory(of: connection.path))
    }
}
