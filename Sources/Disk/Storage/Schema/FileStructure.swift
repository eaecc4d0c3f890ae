import DecreeSQLite

/// Checks what SQLite keeps in a file beside the rows: the header, the trees and the list of free pages.
enum FileStructure {
    static let unwritableHeader: String = "its header forbids SQLite to write it"
    private static let writeVersionOffset: Int = 18

    /// Reads the whole file. Nil if it is intact.
    static func problem(of connection: borrowing Connection, findingsMax: Int) throws(StorageError) -> String? {
        // In a file with views, the whole check of SQLite 3.40 may skip the free pages. That of the schema's table includes them.
        for check in ["integrity_check(\(findingsMax))", "quick_check(sqlite_schema)"] {
            let lines: [String] = try connection.rows("PRAGMA \(check)") { $0.text(0) }
            if lines != ["ok"] { return lines.flatMap { $0.split(separator: "\n") }.joined(separator: "; ") }
        }
        return try hasUnwritableHeader(connection) ? unwritableHeader : nil
    }

    static func hasUnwritableHeader(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        try connection.readFile(at: writeVersionOffset, count: 1)[0] > 2
    }
}
