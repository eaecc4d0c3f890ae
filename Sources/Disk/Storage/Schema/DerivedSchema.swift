import DecreeSQLite

/// The views and triggers of a file. They hold no data, so whatever a person or a disk has done to them, they can be made again from the
/// migrations. A person's own views stay, unless this system's SQLite can't parse them.
enum DerivedSchema {
    struct Definition: Hashable, Sendable {
        let type: String
        let name: String
        let table: String
        let sql: String

        static func all(in connection: borrowing Connection) throws(StorageError) -> [Definition] {
            try connection.rows("SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE type IN ('view', 'trigger') ORDER BY rowid") {
                Definition(type: $0.text(0), name: $0.text(1), table: $0.text(2), sql: $0.text(3))
            }
        }
    }

    /// Returns a line for the operator about each kind of change. If a lock or a full disk is in the way, it changes nothing.
    static func restore(in connection: borrowing Connection, _ kind: DatabaseKind) throws(StorageError) -> [String] {
        let found = try Definition.all(in: connection)
        let isCurrent = try connection.integer("PRAGMA user_version") == Int64(kind.migrations.count)
        let own = isCurrent ? try DatabaseTemplate.viewsAndTriggers(kind) : []
        let present = Set(found)
        // A trigger without its table would keep the `sqlite3` shell from reading what is left of the file.
        let tables = Set(try connection.rows("SELECT name FROM sqlite_schema WHERE type = 'table'") { $0.text(0) })
        // A person's table or index may have taken the name of a dropped view. SQLite ignores the case of names.
        let taken = Set(try connection.rows("SELECT lower(name) FROM sqlite_schema WHERE type IN ('table', 'index')") { $0.text(0) })
        let lost: [Definition] = own.filter {
            !present.contains($0) && ($0.type == "view" ? !taken.contains($0.name) : tables.contains($0.table))
        }
        let unparsable: [Definition] =
            connection.hasUnparsableSchema ? found.filter { !own.contains($0) && !isParsable($0) && (isCurrent || $0.type == "view") } : []
        guard !lost.isEmpty || !unparsable.isEmpty else { return [] }
        do throws(StorageError) {
            try replace(found.filter { old in lost.contains { $0.name == old.name.lowercased() } } + unparsable, by: lost, connection)
        } catch {
            guard StallCause(error) != nil else { throw error }
            return []
        }
        let dropped: [String] = unparsable.filter { old in !lost.contains { $0.name == old.name } }.map {
            "\(connection.path): this system's SQLite can't read the \($0.type) \($0.name.debugDescription), so it is dropped: \($0.sql.debugDescription)"
        }
        guard let first = lost.first else { return dropped }
        let more = lost.count > 1 ? " and \(lost.count - 1) more were" : " was"
        return dropped + ["\(connection.path): the \(first.type) \(first.name)\(more) dropped or changed, and made anew"]
    }

    private static func isParsable(_ definition: Definition) -> Bool {
        do throws(StorageError) {
            _ = try Connection(path: ":memory:", access: .readWrite, busyTimeout: 0).prepare(definition.sql)
            return true
        } catch {
            // This includes each of a person's triggers, whose table is missing here. Those never fire for a node anyway.
            return false
        }
    }

    /// `DROP` does not know an object that SQLite has not parsed, so the rows of the schema are deleted instead.
    private static func replace(_ removed: [Definition], by added: [Definition], _ connection: borrowing Connection) throws(StorageError) {
        let transaction = try connection.begin()
        try connection.editingSchema { () throws(StorageError) in
            let delete = try connection.prepare("DELETE FROM sqlite_schema WHERE type IN ('view', 'trigger') AND CAST(name AS TEXT) = ?1")
            for definition in removed { try delete.run(with: definition.name) }
            let insert = try connection.prepare("INSERT INTO sqlite_schema VALUES (?1, ?2, ?3, 0, ?4)")
            for definition in added { try insert.run(with: definition.type, definition.name, definition.table, definition.sql) }
        }
        try transaction.commit()
    }
}
