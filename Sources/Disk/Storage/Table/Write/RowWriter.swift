import DecreeInvariants
import DecreeRows
import DecreeSQLite

/// Writes a batch's changed rows into the SQL table `key_values`, and their elements too, inside a transaction of the caller.
struct RowWriter: ~Copyable {
    private let insertStatement: Statement
    private let updateStatement: Statement
    /// The update for a row that has no TTL before or after. It does not set `expires_at`, so SQLite leaves the index of expiry times
    /// alone.
    private let updateRowThatHasNoTTL: Statement
    private let deleteStatement: Statement
    private let elementWriter: ElementWriter

    init(_ connection: borrowing Connection) throws(StorageError) {
        let insertStatement = try connection.prepare(
            """
            INSERT INTO key_values (key, value, modified_slot, checksum, id, expires_at, kind, created_slot)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
            """)
        let updateStatement = try connection.prepare(
            """
            UPDATE key_values SET value = ?2, modified_slot = ?3, checksum = ?4, expires_at = ?6
            WHERE id = ?5 AND \(InPlaceUpdateRule.condition(newValue: "?2"))
            """)
        let updatePersistent = try connection.prepare(
            """
            UPDATE key_values SET value = ?2, modified_slot = ?3, checksum = ?4
            WHERE id = ?5 AND expires_at IS NULL AND \(InPlaceUpdateRule.condition(newValue: "?2"))
            """)
        let deleteStatement = try connection.prepare("DELETE FROM key_values WHERE id = ?1")
        let elements = try ElementWriter(connection)
        self.insertStatement = insertStatement
        self.updateStatement = updateStatement
        self.updateRowThatHasNoTTL = updatePersistent
        self.deleteStatement = deleteStatement
        self.elementWriter = elements
    }

    /// Writes the changed rows and elements. Throws if the file lacks a row that the changes update or delete.
    borrowing func write(_ changes: RowChanges, removalPagesMax: Int, _ connection: borrowing Connection) throws(StorageError) {
        invariant(connection.isInTransaction, "a batch is written in one transaction")
        // A `DELETE` without `WHERE` lets SQLite free the pages without reading the rows.
        if changes.clearsAllRows {
            try connection.execute(
                "DELETE FROM key_values; DELETE FROM element_rows; DELETE FROM long_values; DELETE FROM removed_collections")
        }
        // Delete before inserting: a key that was removed and created again has a new id, and the file allows only one row for a key.
        for id in changes.removedRowIDs { try deleteRow(id) }
        try changes.forEachUpsert { (row, isInFile, key) throws(StorageError) in
            if isInFile {
                if row.expiresAt == nil, try Self.tryWritingRow(row, by: updateRowThatHasNoTTL) { return }
                try updateStatement.bind(row.expiresAt, at: 6)
                if try Self.tryWritingRow(row, by: updateStatement) { return }
                try deleteRow(row.id)
            }
            try insertRow(row, at: key())
        }
        var remover = ElementRemover(pagesMax: removalPagesMax)
        try remover.deleteAsPartOfBatch(of: changes, connection)
        try elementWriter.write(changes)
    }

    private borrowing func deleteRow(_ id: UInt64) throws(StorageError) {
        try deleteStatement.bind(id, at: 1)
        guard try deleteStatement.runReturningChangeCount() == 1 else {
            throw .missingRow(id: id, of: "key_values", in: deleteStatement.path)
        }
    }

    private borrowing func insertRow(_ row: InMemoryRow, at key: Key) throws(StorageError) {
        try key.span.withUnsafeBytes { (key) throws(StorageError) in
            try insertStatement.bind(key, at: 1)
            try insertStatement.bind(row.expiresAt, at: 6)
            try insertStatement.bind(row.kind.kindColumnValue, at: 7)
            try insertStatement.bind(row.createdSlot, at: 8)
            guard try Self.tryWritingRow(row, by: insertStatement) else {
                throw .missingRow(id: row.id, of: "key_values", in: insertStatement.path)
            }
        }
    }

    /// Runs an insert or an update for `row`, and returns whether it has changed a row of the file.
    private static func tryWritingRow(_ row: InMemoryRow, by statement: borrowing Statement) throws(StorageError) -> Bool {
        let bytes = row.value.bytes
        return try bytes.span.withUnsafeBytes { (value) throws(StorageError) in
            try statement.bind(value, at: 2)
            try statement.bind(row.modifiedSlot, at: 3)
            try statement.bind(row.checksum, at: 4)
            try statement.bind(row.id, at: 5)
            return try statement.runReturningChangeCount() == 1
        }
    }
}
