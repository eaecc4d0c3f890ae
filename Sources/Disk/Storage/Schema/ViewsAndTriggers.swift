import DecreeHashing
package import DecreeSQLite

/// Restores a file's views and triggers after a person or the disk has changed them. They hold no data, so they can be recreated from the
/// migrations. Views that a person has added stay, unless this system's SQLite can't parse them.
package enum ViewsAndTriggers {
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

    /// The `checksum` of a new ledger and of a new table. A file that has one needs no comparison with the template, for which all
    /// migrations would have to run. After a new migration, a test names the new number.
    package static let intactChecksums: [UInt64] = [0x0CA3_6FBE_8858_739D, 0x105C_57F1_D701_1422]

    /// A checksum of the file's views and triggers that ignores their order.
    package static func checksum(in connection: borrowing Connection) throws(StorageError) -> UInt64 {
        try Definition.all(in: connection).reduce(0) { $0 &+ Checksum.of([UInt8]("\($1.type) \($1.name) \($1.table) \($1.sql)".utf8)) }
    }

    /// Restores the views and triggers, and returns notices for the operator. Changes nothing if a lock or a full disk blocks the write.
    static func restore(in connection: borrowing Connection, _ kind: DatabaseKind) throws(StorageError) -> [String] {
        guard try !intactChecksums.contains(checksum(in: connection)) else { return [] }
        let found = try Definition.all(in: connection)
        let isCurrent = try connection.integer("PRAGMA user_version") == Int64(kind.migrations.count)
        let own = isCurrent ? try DatabaseTemplate.viewsAndTriggers(kind) : []
        let present = Set(found)
        // Restore a trigger only if its table exists. Otherwise the `sqlite3` shell could not read what is left of the file.
        let tables = Set(try connection.rows("SELECT name FROM sqlite_schema WHERE type = 'table'") { $0.text(0) })
        // Don't restore a view whose name a person has since given to a table or an index. SQLite ignores the case of names.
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
            // This rejects all triggers that a user has added, since this empty database lacks their tables. A node never fires them.
            return false
        }
    }

    /// Replaces views and triggers by editing `sqlite_schema` directly, since `DROP` can't find an object that SQLite failed to parse.
    private static func replace(_ removed: [Definition], by added: [Definition], _ connection: borrowing Connection) throws(StorageError) {
        let transaction = try connection.begin()
        try connection.withWritableSchema { () throws(StorageError) in
            let delete = try connection.prepare("DELETE FROM sqlite_schema WHERE type IN ('view', 'trigger') AND CAST(name AS TEXT) = ?1")
            for definition in removed { try delete.run(with: definition.name) }
            let insert = try connection.prepare("INSERT INTO sqlite_schema VALUES (?1, ?2, ?3, 0, ?4)")
            for definition in added { try insert.run(with: definition.type, definition.name, definition.table, definition.sql) }
        }
        try transaction.commit()
    }
}
