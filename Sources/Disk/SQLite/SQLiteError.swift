import DecreeCSQLite
import Glibc

/// An error that SQLite returned. Callers get it as a `StorageError`.
struct SQLiteError: CustomStringConvertible {
    /// `SQLITE_IOERR_WRITE`, a macro that Swift does not import.
    private static let write = SQLITE_IOERR | 3 << 8
    /// `SQLITE_IOERR_SHMSIZE`: the index of the write-ahead log could not grow.
    private static let walIndexGrowthFailedCode = SQLITE_IOERR | 19 << 8

    /// `SQLITE_IOERR_DIR_FSYNC`: syncing a directory has failed.
    static let directorySyncFailedCode = SQLITE_IOERR | 5 << 8
    /// `SQLITE_IOERR_SHORT_READ`: the file ends early, and the rest of the buffer has zeros.
    static let shortReadCode = SQLITE_IOERR | 2 << 8
    /// A page does not match its checksum. This is `SQLITE_IOERR_DATA`, which SQLite reserves for VFS layers that check pages.
    static let pageMismatchCode = SQLITE_IOERR | 32 << 8
    /// The WAL index (`-shm`) is wrong, although the other files may be intact. This is `SQLITE_IOERR_VNODE`, which SQLite reserves for
    /// extensions.
    static let walIndexMismatchCode = SQLITE_IOERR | 27 << 8
    /// SQLite made a call that `FileLayer` does not support, although the files may be intact. This reuses `SQLITE_IOERR_CONVPATH`, which
    /// SQLite itself returns only on Windows.
    static let unsupportedCallCode = SQLITE_IOERR | 26 << 8
    /// `SQLITE_IOERR_CORRUPTFS`: the disk can't read a sector. Only statements convert it to `SQLITE_CORRUPT`; other calls return it as is.
    private static let badSectorCode = SQLITE_IOERR | 33 << 8

    /// SQLite's extended result code (<https://www.sqlite.org/rescode.html>).
    let code: Int32
    let message: String
    /// Set if SQLite could not open a file for a lack of descriptors.
    private(set) var descriptorShortage: DescriptorShortage?

    init(code: Int32, message: String) {
        self.code = code
        self.message =
            switch code {
            case Self.pageMismatchCode: "a page does not match its sum"
            case Self.walIndexMismatchCode: "its -shm does not match its -wal, and is made again when the file is next opened"
            case Self.unsupportedCallCode:
                "this system's SQLite \(SQLiteLibrary.version) uses its files in a way that this decree does not support"
            default: message
            }
    }

    /// The error that a call on `database` has just returned.
    init(code: Int32, database: OpaquePointer?) {
        // Save `errno` before any other call. SQLite does not always record it when a commit fails.
        let last = errno
        let systemError = code == Self.write ? last : database.map(sqlite3_system_errno) ?? 0
        let detail = database.map { String(cString: sqlite3_errmsg($0)) }
        self.init(code: code, systemError: systemError, message: detail ?? String(cString: sqlite3_errstr(code)))
    }

    /// Maps every out-of-space error to `SQLITE_FULL`. SQLite itself reports that only if a write finds the disk full, and not at a quota,
    /// or if it can't create or extend a file.
    init(code: Int32, systemError: Int32, message: String) {
        let isOutOfSpace = systemError == ENOSPC || systemError == EDQUOT
        let allocatesSpace = code == Self.write || code == Self.walIndexGrowthFailedCode || code & 0xFF == SQLITE_CANTOPEN
        self.init(code: isOutOfSpace && allocatesSpace ? SQLITE_FULL : code, message: message)
        if code & 0xFF == SQLITE_CANTOPEN { descriptorShortage = DescriptorShortage(errorNumber: systemError) }
    }

    /// Whether the error may be caused by a user's view or index that needs a newer SQLite, or a function that only the shell has.
    var mayBeFromUserSchemaObject: Bool {
        ["malformed database schema", "unknown function", "no such collation"].contains(where: message.hasPrefix)
    }

    /// Whether SQLite may have failed to create a file. It then retries read-only, and so loses the original cause.
    var mayBeFailedCreation: Bool { code & 0xFF == SQLITE_CANTOPEN || code & 0xFF == SQLITE_READONLY }

    var kind: StorageError.Kind {
        switch code & 0xFF {
        case SQLITE_BUSY, SQLITE_LOCKED: .busy
        case SQLITE_FULL: .full
        case SQLITE_CORRUPT, SQLITE_NOTADB: .damaged
        case SQLITE_IOERR where code == Self.pageMismatchCode || code == Self.badSectorCode: .damaged
        // Decree's own statements always satisfy the schema's constraints and types, so these errors mean that the file is damaged.
        case SQLITE_CONSTRAINT, SQLITE_MISMATCH: .damaged
        case SQLITE_ERROR: indicatesChangedSchema ? .damaged : .other
        case SQLITE_IOERR, SQLITE_CANTOPEN, SQLITE_READONLY, SQLITE_PERM, SQLITE_AUTH: .inputOutput
        default: .other
        }
    }

    /// Whether the message of a `SQLITE_ERROR` shows that the schema was changed. The code alone is ambiguous: it also covers missing
    /// library features, limits, and a user's view that blocks a migration. An unknown message does not count, since a table that is judged
    /// damaged gets deleted.
    private var indicatesChangedSchema: Bool {
        let starts: [String] = [
            "no such table", "no such column", "no such index", "no such view", "no such collation", "ambiguous column", "unknown function",
            "no query solution", "ON CONFLICT clause does not match", "cannot join using column", "unsupported file format",
        ]
        return starts.contains { message.hasPrefix($0) } || message.hasPrefix("table ") && message.split(separator: " ").contains("has")
    }

    var description: String { "\(message) (SQLite code \(code))" }
}
