import DecreeCSQLite

/// Version check and process-wide setup of the SQLite library.
package enum SQLiteLibrary {
    static var version: String { String(cString: sqlite3_libversion()) }

    /// Why the system's SQLite library can't be used, or nil if it can. Decree's SQL views use the operator `->>`, so a library before 3.38
    /// would report the files as malformed.
    package static var problem: String? {
        guard sqlite3_libversion_number() < 3_038_000 else { return nil }
        return "this system's SQLite \(version) is too old: install libsqlite3 3.38 or newer, "
            + "or name a folder that has it in LD_LIBRARY_PATH"
    }

    /// One-time setup, which must precede any other use of SQLite in the process.
    static let initializeOnce: Void = {
        // Memory statistics use one lock for all connections. Threads that open a thousand files would mostly wait for each other.
        _ = decree_sqlite3_count_no_memory()
        // Turn off page preallocation. Otherwise each connection would allocate 20 pages and never free them.
        _ = decree_sqlite3_reserve_no_pages()
    }()
}
