import DecreeSQLite

/// Finds and drops the indexes and statistics that a person has added to a file with `CREATE INDEX` or `ANALYZE`. An index would slow each
/// write down, and a unique one would refuse some. Statistics get outdated, and then make SQLite scan a table.
enum ManualSchemaAdditions {
    /// A subquery for the names of Decree's own tables. They are the ones with triggers, which Decree adds to block other programs' writes.
    private static let decreeTableNamesSQL = "(SELECT tbl_name FROM sqlite_schema WHERE type = 'trigger')"
    /// The names of Decree's own indexes. A migration that adds an index must list it here, or each node drops it as a person's addition.
    private static let decreeIndexNamesSQL = "('key_values_by_database', 'key_values_by_expiry', 'transaction_locks_by_id')"
    private static let selectAdditionsSQL = """
        SELECT format('%s "%w"', type, name) FROM sqlite_schema
        WHERE type = 'table' AND name GLOB 'sqlite_stat*'
            OR type = 'index' AND sql IS NOT NULL AND name NOT IN \(decreeIndexNamesSQL) AND tbl_name IN \(decreeTableNamesSQL)
        """

    /// Returns the SQL that defines Decree's own tables and indexes. Comparing two results detects a manual `DROP` or `ALTER`, and ignores
    /// added indexes and `ANALYZE`.
    static func decreeSchemaSQL(_ connection: borrowing Connection) throws(StorageError) -> [String] {
        try connection.rows(
            "SELECT sql FROM sqlite_schema WHERE name IN \(decreeTableNamesSQL) OR name IN \(decreeIndexNamesSQL) ORDER BY name"
        ) {
            $0.text(0)
        }
    }

    /// Throws if an added index needs a function or a collation that this SQLite library lacks. SQLite can't check such a file, and its
    /// error would pass for damage.
    static func requireUsableIndexes(_ connection: borrowing Connection) throws(StorageError) {
        let prefix = "index "
        for addition in try connection.rows(selectAdditionsSQL, { $0.text(0) }) where addition.hasPrefix(prefix) {
            do throws(StorageError) {
                // Compiling the statement looks the functions up. It is never run.
                _ = try connection.prepare("REINDEX \(addition.dropFirst(prefix.count))")
            } catch {
                guard ["unknown function", "no such collation"].contains(where: { error.description.contains($0) }) else { throw error }
                throw StorageError(
                    .other,
                    "\(connection.path) can't be checked: its \(addition) needs a function or a collation that Decree's SQLite lacks. "
                        + "Drop that index with the program that made it")
            }
        }
    }

    /// Drops all added indexes and statistics, and returns whether there were any. If a lock or a full disk prevents that, it returns
    /// false, and they stay until the next call.
    @discardableResult
    static func dropIfAny(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        let all = try connection.rows(selectAdditionsSQL) { $0.text(0) }
        do throws(StorageError) {
            for addition in all { try connection.execute("DROP \(addition)") }
            return !all.isEmpty
        } catch {
            guard StallCause(error) != nil else { throw error }
            return false
        }
    }
}
