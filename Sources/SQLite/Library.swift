import CSQLite

/// SQLite as a whole.
enum Library {
    /// Comes before any other use of SQLite in the process.
    static let prepare: Void = {
        // It would count its memory under one lock for all connections. Threads that open a thousand files then wait for each other most of the time.
        _ = decree_sqlite3_count_no_memory()
        // Each connection would take 20 pages at once, and never give them back.
        _ = decree_sqlite3_reserve_no_pages()
    }()
}
