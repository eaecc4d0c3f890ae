import DecreeSQLite

/// Limits how far a write-ahead log grows while a reader stays in a transaction. SQLite can't restart the log while a connection reads from it, and would
/// append for ever. With too many frames in the log, nothing more is written until SQLite can restart it.
struct WALLimit {
    let framesMax: Int

    /// Call it before a transaction. Returns false if the reader is still there. Each call waits for the reader for the connection's busy timeout.
    func isOpen(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard connection.framesInLog >= framesMax else { return true }
        // Truncates the log, so that the next writer restarts it.
        return try connection.checkpoint(.truncate).isComplete
    }
}
