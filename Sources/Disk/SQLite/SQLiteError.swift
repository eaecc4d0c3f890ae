import DecreeCSQLite
import Glibc

/// An error that SQLite has returned.
package struct SQLiteError: Error, Hashable, Sendable, CustomStringConvertible {
    /// What the caller can do about the error.
    package enum Kind: Hashable, Sendable {
        /// Another connection holds the lock. Try again, within a limit.
        case busy
        /// No room on the disk. Nothing was written, and the transaction is rolled back.
        case full
        /// What is on the disk is not a sound database, or its tables are not those that our statements are made for. Stop, and repair it from a
        /// peer.
        case corrupt
        /// The operating system reported an I/O error. End the process, and recover from what is on the disk. Never retry a sync.
        case inputOutput
        /// A bug in the program, a limit, or a library that lacks a feature.
        case other
    }

    /// `SQLITE_IOERR_WRITE`, a macro that Swift does not import.
    private static let write = SQLITE_IOERR | 3 << 8
    /// `SQLITE_IOERR_SHMSIZE`: the index of the write-ahead log could not grow.
    private static let sharedMemorySize = SQLITE_IOERR | 19 << 8

    /// SQLite's extended result code (<https://www.sqlite.org/rescode.html>).
    package let code: Int32
    package let message: String

    package init(code: Int32, message: String) {
        self.code = code
        self.message = message
    }

    /// The error that a call on `database` has just returned.
    init(code: Int32, database: OpaquePointer?) {
        // Read the system's own error before anything else. SQLite does not always keep it when a commit fails.
        let last = errno
        let systemError = code == Self.write ? last : database.map(sqlite3_system_errno) ?? 0
        let detail = database.map { String(cString: sqlite3_errmsg($0)) }
        self.init(code: code, systemError: systemError, message: detail ?? String(cString: sqlite3_errstr(code)))
    }

    /// SQLite reports a lack of room only if a write finds the disk full. At a quota, or if it can't create or extend a file, it reports another
    /// error. Here these become `SQLITE_FULL` as well.
    init(code: Int32, systemError: Int32, message: String) {
        let isLackOfRoom = systemError == ENOSPC || systemError == EDQUOT
        let takesRoom = code == Self.write || code == Self.sharedMemorySize || code & 0xFF == SQLITE_CANTOPEN
        self.init(code: isLackOfRoom && takesRoom ? SQLITE_FULL : code, message: message)
    }

    /// A row that is not what was written, although SQLite takes the file for sound.
    package static func damagedRow(id: UInt64, of table: String) -> SQLiteError {
        SQLiteError(code: SQLITE_CORRUPT, message: "the row with id \(id) of \(table) does not match its checksum")
    }

    /// The system's library is at fault, and no file.
    package static func unusableLibrary(_ problem: String) -> SQLiteError { SQLiteError(code: SQLITE_MISUSE, message: problem) }

    /// A row that was written, and is missing.
    package static func missingRow(id: UInt64, of table: String) -> SQLiteError {
        SQLiteError(code: SQLITE_CORRUPT, message: "the row with id \(id) of \(table) is not there")
    }

    /// SQLite retries a file that it can't create for reading only, and so loses the cause.
    package var mayBeFailedCreation: Bool { code & 0xFF == SQLITE_CANTOPEN || code & 0xFF == SQLITE_READONLY }

    package var kind: Kind {
        switch code & 0xFF {
        case SQLITE_BUSY, SQLITE_LOCKED: .busy
        case SQLITE_FULL: .full
        case SQLITE_CORRUPT, SQLITE_NOTADB: .corrupt
        // All statements are our own, and fit the tables that the migrations made. If one fails like this, the file is damaged.
        case SQLITE_CONSTRAINT, SQLITE_MISMATCH: .corrupt
        case SQLITE_ERROR: isOfChangedSchema ? .corrupt : .other
        case SQLITE_IOERR, SQLITE_CANTOPEN, SQLITE_READONLY, SQLITE_PERM, SQLITE_AUTH: .inputOutput
        default: .other
        }
    }

    /// `SQLITE_ERROR` also stands for a library that lacks a feature, for a limit, and for a user's own view in the way of a migration.
    /// Only the message tells these from damage. An unknown message is no damage, since a damaged table is deleted.
    private var isOfChangedSchema: Bool {
        let starts: [String] = [
            "no such table", "no such column", "no such index", "no such view", "no such collation", "ambiguous column", "unknown function",
            "no query solution", "ON CONFLICT clause does not match", "cannot join using column", "unsupported file format",
        ]
        return starts.contains { message.hasPrefix($0) } || message.hasPrefix("table ") && message.split(separator: " ").contains("has")
    }

    package var description: String { "\(message) (SQLite code \(code))" }
}
