import DecreeSQLite

/// The bytes of an empty ledger or table with all migrations applied. A process builds them once, in memory, and creates each new file as a
/// copy. Creating a file through SQLite would take eight syncs, and its schema would take most of the CPU time of creating a replica.
struct DatabaseTemplate: Sendable {
    private let bytes: [UInt8]
    /// Where the `migrations.applied_at` values lie in `bytes`. Each new file gets the current time written at these offsets.
    private let migrationTimeByteOffsets: [Int]
    private let schemaSQLByName: [String: [UInt8]]
    private let viewsAndTriggers: [ViewsAndTriggers.Definition]

    /// The template's value for `migrations.applied_at`. It is as long as a timestamp and occurs nowhere else, so it can be found and
    /// overwritten with the real time.
    private static let migrationTimePlaceholder: String = "@@@@-@@-@@ @@:@@:@@"
    /// The offsets of the write and read version in SQLite's file header. Both bytes are 2 for a file in WAL mode
    /// (<https://www.sqlite.org/fileformat2.html>).
    private static let headerFormatVersionOffsets: [Int] = [18, 19]

    private static let ledgerTemplate = Result<DatabaseTemplate, StorageError> { () throws(StorageError) in try DatabaseTemplate(.ledger) }
    private static let tableTemplate = Result<DatabaseTemplate, StorageError> { () throws(StorageError) in try DatabaseTemplate(.table) }

    /// Creates the database at `path` from the template, unless it exists. Returns the bytes written, or an empty array if it created
    /// nothing. A crash leaves the whole file or no file. The directory is synced when the file's `-wal` is opened
    /// (`LayeredVFS`).
    @discardableResult
    static func createIfMissing(_ kind: DatabaseKind, at path: String, _ files: any StorageFileSystem, vfs: String?) throws(StorageError)
        -> [UInt8]
    {
        guard try files.byteCount(of: path) == nil else { return [] }
        let part = path + ".part"
        try files.delete(part)
        // If a deleted database has left its `-wal` or `-journal` here, SQLite would apply that to the new copy. In that case leave the
        // creation to SQLite, which then discards the leftover.
        for log in ["-wal", "-journal"] where try files.byteCount(of: path + log) != nil { return [] }
        var bytes = try bytes(kind, vfs: vfs)
        for offset in headerFormatVersionOffsets { bytes[offset] = 2 }
        do throws(StorageError) {
            try files.write(bytes, to: part, at: 0)
            try files.sync(part)
            try files.rename(part, to: path)
            return bytes
        } catch {
            try? files.delete(part)
            throw error
        }
    }

    /// Returns the bytes of a new, empty database of this kind. Its header does not enable WAL mode.
    static func bytes(_ kind: DatabaseKind, vfs: String?) throws(StorageError) -> [UInt8] {
        try template(kind).bytesWithCurrentTime(vfs: vfs)
    }

    /// The SQL of each table, index and view of a new file, by its name.
    static func schemaSQLByName(_ kind: DatabaseKind) throws(StorageError) -> [String: [UInt8]] { try template(kind).schemaSQLByName }

    static func viewsAndTriggers(_ kind: DatabaseKind) throws(StorageError) -> [ViewsAndTriggers.Definition] {
        try template(kind).viewsAndTriggers
    }

    static func schemaSQLByName(in connection: borrowing Connection) throws(StorageError) -> [String: [UInt8]] {
        Dictionary(try connection.rows("SELECT name, sql FROM sqlite_schema") { ($0.text(0), $0.bytes(1)) }) { $1 }
    }

    private static func template(_ kind: DatabaseKind) throws(StorageError) -> DatabaseTemplate {
        do throws(StorageError) {
            return try (kind == .ledger ? ledgerTemplate : tableTemplate).get()
        } catch {
            throw StorageError(.other, "this system's SQLite can't make a \(kind.name), even in memory: \(error.cause)")
        }
    }

    private init(_ kind: DatabaseKind) throws(StorageError) {
        let connection = try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0)
        try connection.execute(kind.creationPragmas)
        try connection.execute(try Self.creationScript(kind))
        let bytes = try connection.serialized()
        let placeholder = [UInt8](Self.migrationTimePlaceholder.utf8)
        migrationTimeByteOffsets = bytes.indices.filter { bytes[$0] == placeholder[0] && bytes[$0...].starts(with: placeholder) }
        self.bytes = bytes
        schemaSQLByName = try Self.schemaSQLByName(in: connection)
        viewsAndTriggers = try ViewsAndTriggers.Definition.all(in: connection)
    }

    /// Returns one SQL script with the same result as all migrations. Running the migrations themselves would leave free pages in the
    /// template that contain real timestamps, so the template's bytes would differ from run to run.
    private static func creationScript(_ kind: DatabaseKind) throws(StorageError) -> String {
        let model = try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0)
        try Schema.migrate(model, kind, from: 0)
        try model.execute("UPDATE migrations SET applied_at = '\(migrationTimePlaceholder)'")
        func texts(_ sql: String) throws(StorageError) -> [String] { try model.rows(sql) { $0.text(0) } }
        var statements = try texts("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid")
        for table in try texts("SELECT name FROM sqlite_schema WHERE type = 'table'") {
            let row = try texts("SELECT name FROM pragma_table_info('\(table)')").map { "quote(\"\($0)\")" }
            let rows = try texts("SELECT \(row.joined(separator: " || ', ' || ")) FROM \(table)")
            if !rows.isEmpty { statements.append("INSERT INTO \(table) VALUES (\(rows.joined(separator: "), (")))") }
        }
        statements += ["PRAGMA user_version = \(kind.migrations.count)", "PRAGMA application_id = \(kind.applicationID)"]
        return statements.joined(separator: ";\n")
    }

    /// Returns the template's bytes with the current time in each `migrations.applied_at`. The time comes from the VFS, whose clock the
    /// simulator controls, so that a simulation produces the same bytes each time.
    private func bytesWithCurrentTime(vfs: String?) throws(StorageError) -> [UInt8] {
        let clock = try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0, vfs: vfs)
        let time = try clock.text("SELECT \(Schema.currentTimeSQL)") ?? ""
        var dated = bytes
        for start in migrationTimeByteOffsets {
            for (offset, byte) in zip(start..<start + Self.migrationTimePlaceholder.utf8.count, time.utf8) { dated[offset] = byte }
        }
        return dated
    }
}
