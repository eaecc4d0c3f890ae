import DecreeRows
import DecreeSQLite
import DecreeShardState

/// The table's `function_libraries`. There are few, and they seldom change, so all are written at each change.
enum LibraryRows {
    static let damage: String = "a function library does not match its checksum"

    static func write(_ libraries: [FunctionLibrary], _ connection: borrowing Connection) throws(SQLiteError) {
        try connection.execute("DELETE FROM function_libraries")
        let insert = try connection.prepare("INSERT INTO function_libraries (name, source, functions, checksum) VALUES (?1, ?2, ?3, ?4)")
        for library in libraries {
            try insert.bind(RowChecksum.of(library), at: 4)
            let functions = FunctionLibrary(name: [], source: [], functions: library.functions).bytes
            try insert.binding(library.name, at: 1) { () throws(SQLiteError) in
                try insert.binding(library.source, at: 2) { () throws(SQLiteError) in
                    try insert.binding(functions, at: 3) { () throws(SQLiteError) in try insert.run() }
                }
            }
        }
    }

    /// Throws if a row is damaged.
    static func read(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> FunctionLibraries {
        FunctionLibraries(try stored(path, else: .damaged(path, damage)) { () throws(SQLiteError) in try rows(connection) })
    }

    /// Nil if a row is damaged.
    static func rows(_ connection: borrowing Connection) throws(SQLiteError) -> [FunctionLibrary]? {
        guard try connection.hasTable("function_libraries") else { return [] }
        return try connection.checkedRows("SELECT name, source, functions, checksum FROM function_libraries") { row in
            guard let functions = try? FunctionLibrary(bytes: row.bytes(2)).functions else { return nil }
            let library = FunctionLibrary(name: row.bytes(0), source: row.bytes(1), functions: functions)
            return RowChecksum.of(library) == row.unsigned(3) ? library : nil
        }
    }
}
