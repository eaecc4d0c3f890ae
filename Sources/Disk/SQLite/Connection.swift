import DecreeCSQLite

/// A connection to one database file. It closes at the end of its lifetime. One thread at a time may use it.
package struct Connection: ~Copyable {
    package enum Access: Hashable, Sendable {
        /// Reads and writes. Creates the file if there is none.
        case readWrite
        /// Only reads. SQLite may create the file's `-shm` if a write-ahead log has none.
        case readOnly
        /// Reads a file that nobody writes and that has no write-ahead log. Takes no locks and creates no files.
        case immutable
    }

    let database: DatabaseHandle
    private let hasChecksums: Bool

    /// Opens the file. `busyTimeout` is how long one call waits for another connection's lock, in milliseconds. `vfs` names the SQLite
    /// virtual file system, or is nil for the default one, and `query` has URI parameters for it. With `checksums` every page is checked,
    /// which needs a VFS that adds a `FileLayer`.
    package init(
        path: String, access: Access, busyTimeout: Int32, vfs: String? = nil, checksums: PageChecksums? = nil, query: String? = nil
    ) throws(StorageError) {
        if let problem = SQLiteLibrary.problem { throw StorageError(.other, "\(path): \(problem)") }
        _ = SQLiteLibrary.initializeOnce
        var pointer: OpaquePointer?
        let code = sqlite3_open_v2(
            Self.fileURI(path, query: access == .immutable ? "immutable=1" : query), &pointer, Self.openFlags(access), vfs)
        guard code == SQLITE_OK, let pointer else {
            let error = SQLiteError(code: code, database: pointer)
            sqlite3_close_v2(pointer)
            throw StorageError(error, path: path)
        }
        let database = DatabaseHandle(pointer: pointer, path: path, mayIgnoreUnparsableSchema: checksums == nil)
        // Keep a damaged or hostile schema from running or overwriting anything. `TRUSTED_SCHEMA` stays on, because before SQLite 3.42 an
        // untrusted schema with a user's index on a JSON field counts as malformed. That is safe, since only built-in functions exist here.
        for (option, value) in [
            (SQLITE_DBCONFIG_DEFENSIVE, 1), (SQLITE_DBCONFIG_TRUSTED_SCHEMA, 1), (SQLITE_DBCONFIG_ENABLE_TRIGGER, 0),
            (SQLITE_DBCONFIG_DQS_DDL, 0), (SQLITE_DBCONFIG_DQS_DML, 0), (SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0),
        ] as [(Int32, Int32)] {
            try database.check(decree_sqlite3_db_config(pointer, option, value))
        }
        try database.check(sqlite3_busy_timeout(pointer, busyTimeout))
        database.installCommitCounter()
        if let checksums,
            sqlite3_file_control(pointer, "main", FileLayer.setChecksumsOpcode, Unmanaged.passUnretained(checksums).toOpaque()) != SQLITE_OK
        {
            throw StorageError(.other, "\(path): its pages can't be checked with this system's SQLite")
        }
        self.database = database
        hasChecksums = checksums != nil
    }

    package var path: String { database.path }
    package var isInTransaction: Bool { sqlite3_get_autocommit(database.pointer) == 0 }

    /// Runs one or several statements, and ignores the rows that they return.
    package borrowing func execute(_ sql: String) throws(StorageError) {
        try database.check(database.retryingPastUnparsableSchema { sqlite3_exec(database.pointer, sql, nil, nil, nil) })
    }

    /// Whether the schema has an object, such as a view, that this SQLite can't parse. The connection then ignores that object.
    package var hasUnparsableSchema: Bool { database.hasUnparsableSchema }

    /// Lets `body` write the rows of `sqlite_schema`, and makes all connections read it again.
    package borrowing func withWritableSchema(_ body: () throws(StorageError) -> Void) throws(StorageError) {
        let version = try integer("PRAGMA schema_version") ?? 0
        try database.check(decree_sqlite3_db_config(database.pointer, SQLITE_DBCONFIG_DEFENSIVE, 0))
        defer {
            sqlite3_exec(database.pointer, "PRAGMA writable_schema = RESET", nil, nil, nil)
            _ = decree_sqlite3_db_config(database.pointer, SQLITE_DBCONFIG_DEFENSIVE, 1)
            database.hasUnparsableSchema = false
        }
        try execute("PRAGMA writable_schema = ON")
        try body()
        try execute("PRAGMA schema_version = \(version + 1)")
    }

    /// Parses a statement that the caller keeps and runs many times.
    package borrowing func prepare(_ sql: String) throws(StorageError) -> Statement {
        Statement(try database.prepare(sql), path: path)
    }

    /// Begins a write transaction. Throws `busy` if another connection holds the lock for longer than the busy timeout.
    package borrowing func begin() throws(StorageError) -> Transaction {
        try Transaction(database)
    }

    /// The first column of the first row; nil if there is none.
    package borrowing func integer(_ sql: String) throws(StorageError) -> Int64? {
        let statement = try prepare(sql)
        return try statement.step() ? statement.integer(0) : nil
    }

    /// The first column of the first row; nil if there is none. The statement runs to its end, because a pragma that writes commits, or
    /// reports a failure, only then.
    package borrowing func text(_ sql: String) throws(StorageError) -> String? {
        let statement = try prepare(sql)
        guard try statement.step() else { return nil }
        let text = statement.text(0)
        while try statement.step() {}
        return text
    }

    package borrowing func rows<Row>(_ sql: String, _ read: (borrowing Statement) -> Row) throws(StorageError) -> [Row] {
        try rowsIfAllValid(sql) { .some(read($0)) } ?? []
    }

    /// Returns all rows, or nil as soon as `read` returns nil for one.
    package borrowing func rowsIfAllValid<Row>(_ sql: String, _ read: (borrowing Statement) -> Row?) throws(StorageError) -> [Row]? {
        let statement = try prepare(sql)
        var rows: [Row] = []
        while try statement.step() {
            guard let row = read(statement) else { return nil }
            rows.append(row)
        }
        return rows
    }

    /// Whether the table exists. A file of an older release lacks the newer tables, and may be read before it is migrated.
    package borrowing func hasTable(_ name: String) throws(StorageError) -> Bool {
        try integer("SELECT count(*) FROM sqlite_schema WHERE name = '\(name)'") == 1
    }

    /// Returns the database's contents as the bytes that its file would have (`sqlite3_serialize`).
    package borrowing func serialized() throws(StorageError) -> [UInt8] {
        var byteCount: Int64 = 0
        guard let start = sqlite3_serialize(database.pointer, "main", &byteCount, 0) else {
            throw StorageError(SQLiteError(code: SQLITE_NOMEM, database: nil), path: path)
        }
        defer { sqlite3_free(start) }
        return [UInt8](UnsafeBufferPointer(start: start, count: Int(byteCount)))
    }

    /// Reads the database file directly, bypassing the write-ahead log, the cache, locks and checksums. Bytes beyond its end read as zeros.
    /// It uses SQLite's descriptor, since closing another one would drop SQLite's locks.
    package borrowing func readMainFile(at offset: Int, count: Int) throws(StorageError) -> [UInt8] {
        var file: UnsafeMutablePointer<sqlite3_file>?
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_FILE_POINTER, &file))
        guard let file, let methods = file.pointee.pMethods else { throw StorageError(.other, "\(path) is not a file") }
        var bytes = [UInt8](repeating: 0, count: count)
        let code = bytes.withUnsafeMutableBytes { [hasChecksums] in
            hasChecksums
                ? FileLayer.readUnchecked(file, into: $0, at: offset)
                : methods.pointee.xRead(file, $0.baseAddress, Int32(count), Int64(offset))
        }
        guard code == SQLITE_OK || code == SQLiteError.shortReadCode else {
            throw StorageError(SQLiteError(code: code, database: nil), path: path)
        }
        return bytes
    }

    /// Makes each later read of the file fail unless `admit` returns true for its size. The VFS has to add a `FileLayer`.
    package borrowing func restrictReads(by admit: @escaping (_ byteCount: Int) -> Bool) {
        withExtendedLifetime(FileLayer.ReadGate(admit)) {
            _ = sqlite3_file_control(database.pointer, "main", FileLayer.setReadGateOpcode, Unmanaged.passUnretained($0).toOpaque())
        }
    }

    /// Prevents other connections from checkpointing the file, starting with the next transaction. The VFS has to add a `FileLayer`.
    package borrowing func excludeOtherCheckpoints() {
        _ = sqlite3_file_control(database.pointer, "main", FileLayer.guardCheckpointsOpcode, nil)
    }

    /// Makes SQLite rebuild the WAL index (`-shm`) if it differs from what this process wrote. Other programs may use parts of the index
    /// that this process never reads. The connection must be the file's writer, and must not be in a transaction.
    package borrowing func rebuildWALIndexIfDamaged() throws(StorageError) {
        guard
            sqlite3_file_control(database.pointer, "main", FileLayer.invalidateDamagedIndexOpcode, nil) == SQLiteError.walIndexMismatchCode
        else {
            return
        }
        // Run a read, which makes SQLite rebuild the index. Ignore `busy`, which means that another connection is already rebuilding it.
        do { try execute("PRAGMA schema_version") } catch { if error.kind != .busy { throw error } }
    }

    /// Compares the `-shm` with the `-wal`, which another process may be writing. The connection has to be between transactions.
    package borrowing func auditWALIndex() throws(StorageError) -> WALIndexVerdict {
        defer { database.rollBack() }
        // Ignore damage errors here, since a wrong index can make an intact file look damaged.
        do { try execute("BEGIN; PRAGMA schema_version") } catch { if error.kind != .damaged { throw error } }
        var audit = try WALIndexAudit(database)
        return try audit?.run() ?? .intact
    }

    package borrowing func setBusyTimeout(milliseconds: Int32) {
        sqlite3_busy_timeout(database.pointer, milliseconds)
    }

    /// Frees the cached pages that nothing uses at the moment.
    package borrowing func releasePageCache() { sqlite3_db_release_memory(database.pointer) }

    /// Limits the page cache. Pages beyond the limit are freed immediately.
    package borrowing func limitPageCache(byteCount: Int) throws(StorageError) { try execute("PRAGMA cache_size = -\(byteCount >> 10)") }

    /// Keeps the `-wal` and the `-shm` in place when the last connection closes. That connection still empties the `-wal`.
    package borrowing func keepWALFiles() throws(StorageError) {
        var isOn: Int32 = 1
        try database.check(sqlite3_file_control(database.pointer, "main", SQLITE_FCNTL_PERSIST_WAL, &isOn))
    }

    /// Disables the checkpoint on close, so that the write-ahead log stays as it is even if this is the last connection.
    package borrowing func skipCheckpointAtClosing() throws(StorageError) {
        try database.check(decree_sqlite3_db_config(database.pointer, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1))
    }

    /// Frames in the write-ahead log after this connection's last commit.
    package var walFrameCount: Int { database.walFrameCount }
    /// The number of this connection's transactions that have committed changes.
    package var commitCount: Int { database.commitCount }

    /// Copies pages from the write-ahead log into the database file and syncs both.
    package borrowing func checkpoint(_ mode: Checkpoint.Mode) throws(StorageError) -> Checkpoint {
        var frames: Int32 = 0
        var copiedFrameCount: Int32 = 0
        let code = sqlite3_wal_checkpoint_v2(database.pointer, nil, mode.rawValue, &frames, &copiedFrameCount)
        if code & 0xFF != SQLITE_BUSY { try database.check(code) }
        return Checkpoint(isBusy: code != SQLITE_OK, frames: Int(frames), copiedFrameCount: Int(copiedFrameCount))
    }

    private static func openFlags(_ access: Access) -> Int32 {
        let common = SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_EXRESCODE | SQLITE_OPEN_URI
        return common | (access == .readWrite ? SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE : SQLITE_OPEN_READONLY)
    }

    /// A `file:` URI for the path. It escapes every character that would have a meaning in a URI.
    private static func fileURI(_ path: String, query: String?) -> String {
        // Begin an absolute path with `file://`, so that a path that starts with two slashes is not parsed as a host name.
        var fileURI = path.utf8.first == UInt8(ascii: "/") ? "file://" : "file:"
        for byte in path.utf8 {
            switch byte {
            case UInt8(ascii: "%"), UInt8(ascii: "?"), UInt8(ascii: "#"), 0x80...0xFF: fileURI += "%" + String(byte, radix: 16)
            default: fileURI.unicodeScalars.append(Unicode.Scalar(byte))
            }
        }
        return query.map { fileURI + "?" + $0 } ?? fileURI
    }
}

/// The result of a checkpoint.
package struct Checkpoint: Hashable, Sendable {
    package enum Mode: Sendable {
        /// Copies as much as is possible without waiting for anybody.
        case passive
        /// Waits for readers and writers, up to the busy timeout. Then it truncates the log file.
        case truncate

        fileprivate var rawValue: Int32 { self == .passive ? SQLITE_CHECKPOINT_PASSIVE : SQLITE_CHECKPOINT_TRUNCATE }
    }

    package let isBusy: Bool
    /// Frames in the write-ahead log; -1 if there is no such log.
    package let frames: Int
    /// The number of write-ahead log frames that have been copied into the database file so far.
    package let copiedFrameCount: Int

    /// Whether the database file, synced, holds every commit before the checkpoint.
    package var isComplete: Bool { !isBusy && frames >= 0 && frames == copiedFrameCount }
}
