import DecreeHashing
import DecreePaxos
package import DecreeSQLite

/// Identifies the rows of a backup's table. An index, a view, `ANALYZE` or `VACUUM` changes the file's hash, and none of its rows.
package struct TableSeal: Codable, Hashable, Sendable {
    /// The table's slot, the hash of its rows, and the hash of their schema.
    private let rows: String
    /// The counter in SQLite's header, which each commit raises. Damage hardly does.
    private let commits: Int

    init(_ connection: borrowing Connection) throws(StorageError) {
        let schema = Checksum.of(try Additions.ownDefinitions(connection).flatMap(\.utf8))
        rows = try TableState.read(connection).map { "\($0.appliedUpTo) \(hexadecimal($0.rowsHash)) \(hexadecimal(schema))" } ?? ""
        commits = try Self.commitCount(connection)
    }

    private static func commitCount(_ connection: borrowing Connection) throws(StorageError) -> Int {
        try connection.readFile(at: 24, count: 4).reduce(0) { $0 << 8 | Int($1) }
    }

    /// Whether SQLite has written the file since.
    package func isEdited(_ path: String) -> Bool { (try? Self.commitCount(Database.connect(path, .immutable, vfs: nil))) ?? 0 > commits }

    /// Reads all rows, and throws if they are damaged. False if they are those of another table, or their schema has changed.
    package func hasSameRows(_ path: String) throws(StorageError) -> Bool {
        _ = try SnapshotContents(path: path, vfs: nil)
        let connection = try Database.connect(path, .immutable, vfs: nil)
        try TableCheck.requirePageSize(connection)
        return try TableSeal(connection).rows == rows
    }
}
