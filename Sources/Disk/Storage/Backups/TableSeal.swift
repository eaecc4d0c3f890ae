import DecreePaxos
import DecreeSQLite

/// Identifies the rows of a backup's table. An index, a view, `ANALYZE` or `VACUUM` changes the file's hash, and none of its rows.
package struct TableSeal: Codable, Hashable, Sendable {
    /// The table's slot and the hash of its rows.
    private let rows: String
    /// SQLite raises this number with each such change.
    private let schema: Int64

    init(_ connection: borrowing Connection) throws(StorageError) {
        rows = try TableState.read(connection).map { "\($0.appliedUpTo) \(hexadecimal($0.rowsHash))" } ?? ""
        schema = try connection.integer("PRAGMA schema_version") ?? 0
    }

    /// Whether the file says that only its schema has changed since. It takes `BackupTable.check` to prove that.
    package func isKept(byEdited table: BackupTable) -> Bool {
        (try? table.seal()).map { $0.rows == rows && $0.schema > schema } ?? false
    }
}
