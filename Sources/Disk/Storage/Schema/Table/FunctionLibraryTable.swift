import DecreeRows
import DecreeSQLite
import DecreeShardState

/// The SQL table `function_libraries`: the libraries of `FUNCTION LOAD`. There are few, and they seldom change, so each change rewrites all
/// of them.
enum FunctionLibraryTable: AuxiliaryStateTable {
    static let damageMessage: String = "a function library does not match its checksum"

    static func write(_ libraries: [FunctionLibrary], _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("DELETE FROM function_libraries")
        let insert = try connection.prepare("INSERT INTO function_libraries (name, source, functions, checksum) VALUES (?1, ?2, ?3, ?4)")
        for library in libraries {
            let functions = FunctionLibrary(name: [], source: [], functions: library.functions).bytes
            try insert.run(with: library.name, library.source, functions, RowChecksum.of(library))
        }
    }

    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> [FunctionLibrary]? {
        guard try connection.hasTable("function_libraries") else { return [] }
        return try connection.rowsIfAllValid("SELECT name, source, functions, checksum FROM function_libraries") { row in
            guard let functions = try? FunctionLibrary(bytes: row.bytes(2)).functions else { return nil }
            let library = FunctionLibrary(name: row.bytes(0), source: row.bytes(1), functions: functions)
            return RowChecksum.of(library) == row.unsigned(3) ? library : nil
        }
    }
}
