import SQLite

/// The result of all migrations on an empty file, as one script. The migrations take ten times as long, since SQLite reads the whole schema again
/// for each table that they alter. A new node with a thousand shards would spend most of its start on that.
extension Schema {
    static func script(forNew kind: DatabaseKind) throws(SQLiteError) -> String {
        do throws(SQLiteError) {
            return try (kind == .ledger ? ledgerScript : tableScript).get()
        } catch {
            throw .unusableLibrary("this system's SQLite can't make a \(kind.name), even in memory: \(error.message)")
        }
    }

    private static let ledgerScript = Result { () throws(SQLiteError) in try makeScript(.ledger) }
    private static let tableScript = Result { () throws(SQLiteError) in try makeScript(.table) }

    private static func makeScript(_ kind: DatabaseKind) throws(SQLiteError) -> String {
        let model = try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0)
        try migrate(model, kind, from: 0)
        func texts(_ sql: String) throws(SQLiteError) -> [String] { try model.rows(sql) { $0.text(0) } }
        var statements = try texts("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid")
        for table in try texts("SELECT name FROM sqlite_schema WHERE type = 'table'") {
            let row = try texts("SELECT name FROM pragma_table_info('\(table)')").map { "quote(\"\($0)\")" }
            let rows = try texts("SELECT \(row.joined(separator: " || ', ' || ")) FROM \(table)")
            if !rows.isEmpty { statements.append("INSERT INTO \(table) VALUES (\(rows.joined(separator: "), (")))") }
        }
        statements += ["UPDATE migrations SET applied_at = \(now)", "PRAGMA user_version = \(kind.migrations.count)"]
        return statements.joined(separator: ";\n")
    }
}
