import DecreeSQLite

/// Opens a database file: creates it if there is none, checks it, and upgrades its schema to this version's.
enum Database {
    /// How long one call of SQLite waits for another program's lock.
    static let busySliceMilliseconds = 250
    /// How long a read waits for a lock. No program holds what a reader needs for longer than a moment.
    static let busyReadingMilliseconds = 5000
    /// How long opening waits for a lock.
    static let busyOpeningMilliseconds = 10_000

    /// The connection waits long for locks. A caller that goes on to serve requests sets `busySliceMilliseconds`.
    static func open(_ path: String, _ kind: DatabaseKind, vfs: String?, checksums: PageChecksums? = nil) throws(StorageError) -> Connection
    {
        let connection = try connect(path, .readWrite, busyTimeout: Int32(busyOpeningMilliseconds), vfs: vfs, checksums: checksums)
        try Schema.check(connection, kind)
        if try connection.integer("SELECT count(*) FROM sqlite_schema") == 0 { try connection.execute(kind.creationPragmas) }
        // From here on readers and the writer never wait for each other. The file keeps the mode.
        let mode = try connection.text("PRAGMA journal_mode = WAL")
        try connection.execute(kind.pragmas)
        // SQLite needs these files to read, and a user who may only read can't make them.
        try connection.keepWALFiles()
        guard mode == "wal" else { throw StorageError(.inputOutput, "\(path): this file system can't hold a write-ahead log") }
        try Schema.upgrade(connection, kind)
        // A connection keeps the statistics that it has loaded.
        if try Additions.drop(connection) { return try open(path, kind, vfs: vfs, checksums: checksums) }
        return connection
    }

    /// Neither checks nor upgrades the file.
    static func connect(_ path: String, _ access: Connection.Access, busyTimeout: Int32 = 0, vfs: String?, checksums: PageChecksums? = nil)
        throws(StorageError)
        -> Connection
    {
        try Connection(path: path, access: access, busyTimeout: busyTimeout, vfs: vfs, checksums: checksums)
    }

    /// Copies the whole write-ahead log into the file, and truncates it. False if another program or a full disk prevents that.
    static func truncateWAL(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        connection.setBusyTimeout(milliseconds: 0)
        defer { connection.setBusyTimeout(milliseconds: Int32(busySliceMilliseconds)) }
        do throws(StorageError) {
            return try connection.checkpoint(.truncate).isComplete
        } catch {
            guard error.kind == .full else { throw error }
            return false
        }
    }
}
