import DecreeSQLite

/// Opens a database file: creates it if there is none, checks it, and upgrades its schema to this version's.
enum Database {
    /// How long one SQLite call of a running replica waits for another program's lock before it reports `busy`.
    static let busyTimeoutMilliseconds = 250
    /// How long a read waits for a file lock. The time is generous, since in WAL mode a lock blocks readers only for a moment.
    static let readBusyTimeoutMilliseconds = 5000
    /// How long opening a database waits for another program's file lock.
    static let openBusyTimeoutMilliseconds = 10_000

    /// To truncate a shorter write-ahead log would cost more than it saves the next start.
    static let walFramesWorthTruncating: Int = 16

    /// Opens, checks and upgrades the database, and returns a read-write connection with the long `openBusyTimeoutMilliseconds`. A caller
    /// that then serves requests should lower the timeout to `busyTimeoutMilliseconds`.
    static func open(
        _ path: String, _ kind: DatabaseKind, vfs: String?, checksums: PageChecksums? = nil, onStep: (OpeningStep) -> Void = { _ in }
    ) throws(StorageError) -> Connection {
        let connection = try connect(path, .readWrite, busyTimeout: Int32(openBusyTimeoutMilliseconds), vfs: vfs, checksums: checksums)
        connection.excludeOtherCheckpoints()
        let version = try Schema.checkCompatibility(connection, kind, suspectsDamage: kind == .ledger)
        if try connection.integer("SELECT count(*) FROM sqlite_schema") == 0 { try connection.execute(kind.creationPragmas) }
        // In WAL mode, readers and the writer never wait for each other. The mode is stored in the file.
        let mode = try connection.text("PRAGMA journal_mode = WAL")
        try connection.execute(kind.connectionPragmas)
        // Keep the `-wal` and `-shm` after closing: SQLite needs them to read, and a user with read-only access can't create them.
        try connection.keepWALFiles()
        guard mode == "wal" else { throw StorageError(.inputOutput, "\(path): this file system can't hold a write-ahead log") }
        if 1..<kind.migrations.count ~= version { onStep(.migrate(path: path, fromVersion: version, toVersion: kind.migrations.count)) }
        try Schema.upgrade(connection, kind)
        onStep(.open)
        // Drop any indexes and `ANALYZE` statistics that a person has added. If there were any, open the file again, since this connection
        // has cached the statistics.
        if try ManualSchemaAdditions.dropIfAny(connection) { return try open(path, kind, vfs: vfs, checksums: checksums) }
        return connection
    }

    /// Opens a plain connection, without checking or upgrading the file's schema.
    static func connect(_ path: String, _ access: Connection.Access, busyTimeout: Int32 = 0, vfs: String?, checksums: PageChecksums? = nil)
        throws(StorageError)
        -> Connection
    {
        try Connection(path: path, access: access, busyTimeout: busyTimeout, vfs: vfs, checksums: checksums)
    }

    /// Checkpoints the whole write-ahead log, and truncates it. Returns false if another program or a full disk prevents that.
    static func tryTruncateWAL(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        connection.setBusyTimeout(milliseconds: 0)
        defer { connection.setBusyTimeout(milliseconds: Int32(busyTimeoutMilliseconds)) }
        do throws(StorageError) {
            return try connection.checkpoint(.truncate).isComplete
        } catch {
            guard error.kind == .full else { throw error }
            return false
        }
    }
}
