import DecreeSQLite

/// Checks SQLite's own structures in a database file: the header, the b-trees and the list of free pages.
enum SQLiteStructureCheck {
    static let unwritableHeaderMessage: String = "its header forbids SQLite to write it"
    private static let writeVersionOffset: Int = 18

    /// Runs SQLite's integrity check on the whole file. Returns a description of the damage, or nil if the file is intact.
    static func problem(of connection: borrowing Connection, findingsMax: Int) throws(StorageError) -> String? {
        // Check the free pages separately, since `integrity_check` of SQLite 3.40 may skip them in a file with views.
        if let problem = try runCheckPragma("integrity_check(\(findingsMax))", on: connection) { return problem }
        if let problem = try findFreelistDamage(connection) { return problem }
        return try hasUnwritableHeader(connection) ? unwritableHeaderMessage : nil
    }

    /// Checks only the schema and the freelist, and returns the damage or nil. A wrong freelist makes SQLite overwrite pages in use.
    static func findFreelistDamage(_ connection: borrowing Connection) throws(StorageError) -> String? {
        let check = "quick_check(sqlite_schema)"
        guard let problem = try runCheckPragma(check, on: connection) else { return nil }
        // Run the check again, since SQLite reports a failed read like damage. Only real damage is sure to give the same result.
        guard try runCheckPragma(check, on: connection) == problem else {
            throw StorageError(.inputOutput, "\(connection.path): a read has failed (\(problem)); check the disk, then start again")
        }
        return problem
    }

    /// Throws an error that explains the repair, if someone has changed the file's page size. That is not damage, but the checks of
    /// pages work only with Decree's own page size.
    static func requireExpectedPageSize(_ connection: borrowing Connection) throws(StorageError) {
        guard try connection.integer("PRAGMA page_size") != Int64(DatabaseKind.pageBytes) else { return }
        let remedy = "PRAGMA journal_mode = DELETE; PRAGMA page_size = \(DatabaseKind.pageBytes); VACUUM"
        throw StorageError(
            .other, "\(connection.path) has been given another page size: run '\(remedy)' on it with sqlite3, and start again")
    }

    private static func runCheckPragma(_ check: String, on connection: borrowing Connection) throws(StorageError) -> String? {
        let lines = try connection.rows("PRAGMA \(check)") { $0.text(0) }.flatMap { $0.split(separator: "\n") }
        return lines == ["ok"] ? nil : lines.filter { !$0.hasPrefix("*** in database") }.joined(separator: "; ")
    }

    static func hasUnwritableHeader(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        try connection.readMainFile(at: writeVersionOffset, count: 1)[0] > 2
    }
}
