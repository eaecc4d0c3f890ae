import SQLite

/// A snapshot that is being copied. The source is the table's own connection, so that commits can happen between two steps.
struct TableBackup: ~Copyable {
    private let backup: Backup
    private let destination: Connection

    /// This is 1 MiB. Other work of the table's writer waits for one step at most.
    static let pagesPerStep = 256

    /// `path` is free. The file there becomes a database only when the copy is complete.
    init(of table: borrowing Connection, to path: String, vfs: String?) throws(SQLiteError) {
        let destination = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs)
        // No other connection sees the file before it is complete and synced.
        try destination.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -4096")
        backup = try Backup(from: table, to: destination)
        self.destination = destination
    }

    /// Returns true once the copy is the table as of its last commit.
    borrowing func step() throws(SQLiteError) -> Bool { try backup.step(pages: Self.pagesPerStep) }
}

extension TableFile {
    /// Call it outside of any transaction: SQLite does not copy while its own connection writes.
    mutating func beginBackup(to path: String, vfs: String?) throws(StorageError) {
        backup = nil
        backup = try stored(path) { () throws(SQLiteError) in try TableBackup(of: connection, to: path, vfs: vfs) }
    }

    /// Returns the state of the table that the snapshot holds, or nil while there is more to copy.
    mutating func stepBackup(to path: String) throws(StorageError) -> TableState? {
        let isDone = try stored(path) { () throws(SQLiteError) in try backup?.step() }
        guard let isDone else { throw StorageError(.busy, "\(path): the table has become another one meanwhile") }
        guard isDone else { return nil }
        backup = nil
        return state
    }
}
