import DecreeSQLite

/// What a person adds to a file with `CREATE INDEX` or `ANALYZE`. An index would slow each write down, and a unique one would refuse
/// some. Statistics get outdated, and then make SQLite scan a table.
enum Additions {
    /// Decree's own tables are those with triggers.
    private static let ownTables = "(SELECT tbl_name FROM sqlite_schema WHERE type = 'trigger')"
    /// A migration that adds an index must name it here, or each node drops it.
    private static let ownIndexes = "('key_values_by_expiry', 'transaction_locks_by_id')"
    private static let query = """
        SELECT format('%s "%w"', type, name) FROM sqlite_schema
        WHERE type = 'table' AND name GLOB 'sqlite_stat*'
            OR type = 'index' AND sql IS NOT NULL AND name NOT IN \(ownIndexes) AND tbl_name IN \(ownTables)
        """

    /// The definitions of Decree's own tables and indexes. No addition changes them, but `DROP` and `ALTER` do.
    static func ownDefinitions(_ connection: borrowing Connection) throws(StorageError) -> [String] {
        try connection.rows("SELECT sql FROM sqlite_schema WHERE name IN \(ownTables) OR name IN \(ownIndexes) ORDER BY name") {
            $0.text(0)
        }
    }

    /// Returns whether it has dropped any. If a lock or a full disk prevents that, they stay until the next call.
    @discardableResult
    static func drop(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        let all = try connection.rows(query) { $0.text(0) }
        do throws(StorageError) {
            for addition in all { try connection.execute("DROP \(addition)") }
            return !all.isEmpty
        } catch {
            guard StallCause(error) != nil else { throw error }
            return false
        }
    }
}
