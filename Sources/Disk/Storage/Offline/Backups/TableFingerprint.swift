import DecreeHashing
import DecreePaxos
package import DecreeSQLite

/// A fingerprint of the rows in a backup's table. Adding an index or a view, `ANALYZE` and `VACUUM` change the file's hash but not its
/// rows. The fingerprint lets a restore accept a file that an operator has edited in these ways.
package struct TableFingerprint: Codable, Hashable, Sendable {
    /// The table's applied slot, the hash of its rows and the hash of its schema, separated by spaces.
    private let rows: String
    /// The file change counter in SQLite's header. Each commit raises it and damage hardly ever does, so it distinguishes a deliberate edit
    /// from damage.
    private let commits: Int

    init(_ connection: borrowing Connection) throws(StorageError) {
        let schema = Checksum.of(try ManualSchemaAdditions.decreeSchemaSQL(connection).flatMap(\.utf8))
        rows = try TableState.read(connection).map { "\($0.appliedUpTo) \(hexadecimal($0.keyRowsChecksum)) \(hexadecimal(schema))" } ?? ""
        commits = try Self.fileChangeCounter(connection)
    }

    private static func fileChangeCounter(_ connection: borrowing Connection) throws(StorageError) -> Int {
        try connection.readMainFile(at: 24, count: 4).reduce(0) { $0 << 8 | Int($1) }
    }

    /// Whether SQLite has committed to the file at `path` since this fingerprint was taken.
    package func isOlderThanFile(_ path: String) -> Bool {
        (try? Self.fileChangeCounter(Database.connect(path, .immutable, vfs: nil))) ?? 0 > commits
    }

    /// Returns whether the rows and schema of the file at `path` match this fingerprint. It reads all rows, and throws if any is damaged.
    package func matchesRowsInFile(_ path: String) throws(StorageError) -> Bool {
        let connection = try Database.connect(path, .immutable, vfs: nil)
        try ManualSchemaAdditions.requireUsableIndexes(connection)
        _ = try VerifiedSnapshotMetadata(path: path, vfs: nil)
        try SQLiteStructureCheck.requireExpectedPageSize(connection)
        return try TableFingerprint(connection).rows == rows
    }
}
