import DecreeCSQLite
import Glibc

/// Copies a database into another file, page by page, while the database's own connection continues to write it
/// (<https://www.sqlite.org/c3ref/backup_finish.html>).
///
/// What the source's connection commits between two steps reaches the copy too, so the copy is as of the last step. If another connection
/// commits, the copy starts again. Destroying this value ends the backup, and an incomplete copy is then unusable.
package struct SQLiteBackup: ~Copyable {
    private let pointer: OpaquePointer
    // Held so that neither connection closes before the backup has ended.
    private let source: DatabaseHandle
    private let destination: DatabaseHandle

    /// The thread that calls `step` uses both connections, and must not use `destination` for anything else.
    package init(from source: borrowing Connection, to destination: borrowing Connection) throws(StorageError) {
        guard let pointer = sqlite3_backup_init(destination.database.pointer, "main", source.database.pointer, "main") else {
            throw destination.database.failure(sqlite3_extended_errcode(destination.database.pointer))
        }
        self.pointer = pointer
        self.source = source.database
        self.destination = destination.database
    }

    deinit {
        sqlite3_backup_finish(pointer)
    }

    package var copiedPages: Int { Int(sqlite3_backup_pagecount(pointer) - sqlite3_backup_remaining(pointer)) }

    /// Copies at most `pages` more pages. Returns true once all are copied. Throws `busy` if the source is in a write transaction.
    package borrowing func step(pages: Int) throws(StorageError) -> Bool {
        switch sqlite3_backup_step(pointer, Int32(pages)) {
        case SQLITE_OK: return false
        case SQLITE_DONE: return true
        // Build the error here: SQLite reports it to neither connection until the backup ends.
        case let code:
            throw StorageError(
                SQLiteError(code: code, systemError: errno, message: String(cString: sqlite3_errstr(code))), path: destination.path)
        }
    }
}
