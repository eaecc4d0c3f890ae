import DecreeCSQLite

/// SQLite as a whole.
package enum SQLiteLibrary {
    static var version: String { String(cString: sqlite3_libversion()) }

    /// Why the system's library can't be used. The views have the operator `->>`, and an older SQLite calls such a file malformed.
    package static var problem: String? {
        guard sqlite3_libversion_number() < 3_038_000 else { return nil }
        return "this system's SQLite \(version) is too old: install libsqlite3 3.38 or newer, "
            + "or name a folder that has it in LD_LIBRARY_PATH"
    }

    /// Comes before any other use of SQLite in the process.
    static let prepare: Void = {
        // It would count its memory under one lock for all connections. Threads that open a thousand files then wait for each other most of the time.
        _ = decree_sqlite3_count_no_memory()
        // Each connection would take 20 pages at once, and never give them back.
        _ = decree_sqlite3_reserve_no_pages()
    }()
}
