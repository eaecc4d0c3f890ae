import DecreeSQLite

/// Keeps a reader that stays in a transaction from filling the disk. SQLite can't restart a write-ahead log while a connection reads from
/// it, and appends instead. Once the log is long and space is short, nothing more is written until SQLite can restart it.
struct WALLimit {
    private let framesMax: Int
    /// A shorter log is never a reason to wait, since any passing reader causes one.
    private let framesAlwaysAllowed: Int
    private let freeBytesMin: UInt64
    private let fileSystem: any StorageFileSystem

    init(framesMax: Int, _ environment: StorageEnvironment) {
        self.framesMax = framesMax
        framesAlwaysAllowed = min(framesMax, max(Int(environment.limits.reserve.walBytesAlwaysAllowed) / DatabaseKind.pageBytes, 256))
        freeBytesMin = environment.limits.readerFreeBytesMin ?? environment.limits.reserve.ampleFreeBytes
        fileSystem = environment.fileSystem
    }

    /// Whether a transaction may begin. Before it says no, it waits for the reader for the connection's busy timeout.
    func isOpen(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard isTooLong(connection) else { return true }
        // Truncates the log, so that the next writer restarts it.
        return try connection.checkpoint(.truncate).isComplete
    }

    func isSpaceShort(_ connection: borrowing Connection) -> Bool { freeBytes(connection) ?? 0 < freeBytesMin }

    /// Whether the log may grow by so many frames, and leave as much free.
    func hasFreeSpace(forFrames count: Int64, _ connection: borrowing Connection) -> Bool {
        freeBytes(connection) ?? .max >= 2 * UInt64(count) * UInt64(DatabaseKind.pageBytes)
    }

    private func isTooLong(_ connection: borrowing Connection) -> Bool {
        let frames = connection.framesInLog
        guard frames >= framesAlwaysAllowed else { return false }
        let free = freeBytes(connection)
        if frames >= framesMax, free ?? 0 < freeBytesMin { return true }
        // On a full disk a log may take half of what was left, because the other replicas need the rest for their deletes.
        return free ?? .max <= UInt64(frames) * UInt64(DatabaseKind.pageBytes)
    }

    private func freeBytes(_ connection: borrowing Connection) -> UInt64? {
        fileSystem.freeBytes(in: FileSystem.parent(of: connection.path))
    }
}
