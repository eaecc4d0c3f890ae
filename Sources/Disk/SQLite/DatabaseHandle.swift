import DecreeCSQLite

/// Owns the `sqlite3` handle. A transaction holds a reference too, so that it can't outlive the connection.
final class DatabaseHandle {
    let pointer: OpaquePointer
    let path: String
    /// Frames in the write-ahead log after the last commit, as SQLite has reported them.
    private(set) var walFrameCount = 0
    /// The number of commits that wrote something.
    private(set) var commitCount = 0
    var hasUnparsableSchema = false
    /// Whether to skip schema objects that SQLite can't parse. It is false for a live table's file: in this mode SQLite ignores every error
    /// while it reads the schema, even the error by which a nonblocking read says that it would block.
    private let mayIgnoreUnparsableSchema: Bool
    // The `BEGIN` and `COMMIT` statements are prepared only once, since a ledger runs both for every commit.
    private var beginStatement: OpaquePointer?
    private var commitStatement: OpaquePointer?

    init(pointer: OpaquePointer, path: String, mayIgnoreUnparsableSchema: Bool) {
        self.mayIgnoreUnparsableSchema = mayIgnoreUnparsableSchema
        self.pointer = pointer
        self.path = path
    }

    deinit {
        sqlite3_wal_hook(pointer, nil, nil)
        sqlite3_finalize(beginStatement)
        sqlite3_finalize(commitStatement)
        // SQLite delays the close until all remaining statements are finalized, and rolls back any open transaction.
        sqlite3_close_v2(pointer)
    }

    /// Installs a WAL hook that only counts. SQLite has a single such hook, so this disables automatic checkpoints, and the owner decides
    /// when to checkpoint.
    func installCommitCounter() {
        sqlite3_wal_hook(
            pointer,
            { context, _, _, frames in
                guard let context else { return SQLITE_OK }
                let handle = Unmanaged<DatabaseHandle>.fromOpaque(context).takeUnretainedValue()
                handle.walFrameCount = Int(frames)
                handle.commitCount += 1
                return SQLITE_OK
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    func begin() throws(StorageError) {
        if beginStatement == nil { beginStatement = try prepare("BEGIN IMMEDIATE") }
        try run(beginStatement)
    }

    func commit() throws(StorageError) {
        if commitStatement == nil { commitStatement = try prepare("COMMIT") }
        try run(commitStatement)
    }

    /// Rolls back any open transaction. The result is ignored, since a rollback can't fail in a way that leaves the transaction open.
    func rollBack() {
        if sqlite3_get_autocommit(pointer) == 0 { sqlite3_exec(pointer, "ROLLBACK", nil, nil, nil) }
    }

    func prepare(_ sql: String) throws(StorageError) -> OpaquePointer {
        var statement: OpaquePointer?
        let code = retryingPastUnparsableSchema { sqlite3_prepare_v3(pointer, sql, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &statement, nil) }
        guard code == SQLITE_OK, let statement else { throw failure(code) }
        return statement
    }

    /// Runs `call`. If it fails on a schema object that SQLite can't parse, retries once with such objects skipped. Otherwise one view in a
    /// newer SQLite's syntax would make every statement fail. In defensive mode, skipping is the only effect of `WRITABLE_SCHEMA`.
    func retryingPastUnparsableSchema(_ call: () -> Int32) -> Int32 {
        let code = call()
        guard code & 0xFF == SQLITE_CORRUPT, mayIgnoreUnparsableSchema, !hasUnparsableSchema,
            String(cString: sqlite3_errmsg(pointer)).hasPrefix("malformed database schema")
        else { return code }
        hasUnparsableSchema = true
        _ = decree_sqlite3_db_config(pointer, SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1)
        return call()
    }

    func check(_ code: Int32) throws(StorageError) {
        if code != SQLITE_OK { throw failure(code) }
    }

    func failure(_ code: Int32) -> StorageError { StorageError(SQLiteError(code: code, database: pointer), path: path) }

    private func run(_ statement: OpaquePointer?) throws(StorageError) {
        defer { sqlite3_reset(statement) }
        let code = sqlite3_step(statement)
        guard code == SQLITE_DONE else { throw failure(code) }
    }
}
