import DecreeSQLite

/// Opens a database file: creates it if there is none, checks it, and upgrades its schema to this version's.
enum Database {
    /// How long one call of SQLite waits for another program's lock.
    static let busySliceMilliseconds = 250
    /// How long a read waits for a lock. No program holds what a reader needs for longer than a moment.
    static let busyReadingMilliseconds = 5000
    /// How long opening waits for a lock.
    private static let busyOpeningMilliseconds = 10_000

    /// The connection waits long for locks. A caller that goes on to serve requests sets `busySliceMilliseconds`.
    static func open(_ path: String, _ kind: DatabaseKind, vfs: String?) throws(StorageError) -> Connection {
        let connection = try connect(path, .readWrite, busyTimeout: Int32(busyOpeningMilliseconds), vfs: vfs)
        try Schema.check(connection, path, kind)
        let mode = try stored(path) { () throws(SQLiteError) in
            if try connection.integer("SELECT count(*) FROM sqlite_schema") == 0 { try connection.execute(kind.creationPragmas) }
            // From here on readers and the writer never wait for each other. The file keeps the mode.
            let mode = try connection.text("PRAGMA journal_mode = WAL")
            try connection.execute(kind.pragmas)
            // SQLite needs these files to read, and a user who may only read can't make them.
            try connection.keepWALFiles()
            return mode
        }
        guard mode == "wal" else { throw StorageError(.inputOutput, "\(path): this file system can't hold a write-ahead log") }
        try Schema.upgrade(connection, path, kind)
        return connection
    }

    /// Neither checks nor upgrades the file.
    static func connect(_ path: String, _ access: Connection.Access, busyTimeout: Int32 = 0, vfs: String?) throws(StorageError)
        -> Connection
    {
        try stored(path) { () throws(SQLiteError) in try Connection(path: path, access: access, busyTimeout: busyTimeout, vfs: vfs) }
    }

    /// Copies the whole write-ahead log into the file, and truncates it. False if another program or a full disk prevents that.
    static func emptyLog(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> Bool {
        connection.setBusyTimeout(milliseconds: 0)
        defer { connection.setBusyTimeout(milliseconds: Int32(busySliceMilliseconds)) }
        do throws(SQLiteError) {
            return try connection.checkpoint(.truncate).isComplete
        } catch {
            guard error.kind == .full else { throw StorageError(error, path: path) }
            return false
        }
    }
}

/// Converts an SQLite error about the file at `path` into a `StorageError`, which tells a person what to do.
func stored<Result: ~Copyable>(
    _ path: String, _ body: () throws(SQLiteError) -> Result
) throws(StorageError) -> Result {
    do throws(SQLiteError) {
        return try body()
    } catch {
        throw StorageError(error, path: path)
    }
}

/// The same for a `body` that returns nil if a row is not what was written. Then it throws `damage`.
func stored<Result>(
    _ path: String, else damage: @autoclosure () -> StorageError, _ body: () throws(SQLiteError) -> Result?
) throws(StorageError) -> Result {
    guard let result = try stored(path, body) else { throw damage() }
    return result
}
