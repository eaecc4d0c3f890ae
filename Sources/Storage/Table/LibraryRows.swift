import SQLite
import ShardState

/// The table's `function_libraries`. There are few, and they seldom change, so all are written at each change.
enum LibraryRows {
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
        var libraries: [FunctionLibrary] = []
        let rows = try stored(path) { () throws(SQLiteError) in try Self.rows(connection) }
        for (library, isSound) in rows {
            guard let library, isSound else { throw StorageError(.damaged, "\(path): a function library does not match its checksum") }
            libraries.append(library)
        }
        return FunctionLibraries(libraries)
    }

    /// Nil if the functions can't be read.
    static func rows(_ connection: borrowing Connection) throws(SQLiteError) -> [(library: FunctionLibrary?, isSound: Bool)] {
        // A file of an older release has no such table, and may be checked before it is migrated.
        guard try connection.integer("SELECT count(*) FROM sqlite_master WHERE name = 'function_libraries'") == 1 else { return [] }
        let statement = try connection.prepare("SELECT name, source, functions, checksum FROM function_libraries")
        var rows: [(library: FunctionLibrary?, isSound: Bool)] = []
        while try statement.step() {
            let functions = try? FunctionLibrary(bytes: statement.bytes(2)).functions
            let library = functions.map { FunctionLibrary(name: statement.bytes(0), source: statement.bytes(1), functions: $0) }
            rows.append((library, library.map { RowChecksum.of($0) == statement.unsigned(3) } ?? false))
        }
        return rows
    }
}
