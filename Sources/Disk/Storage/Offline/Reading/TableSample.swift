package import DecreeSQLite

/// Some keys of a table's file, each with the bytes that it represents. The work is bounded, whatever the size of the table.
package enum TableSample {
    /// The most runs into which the row ids are divided. The first rows of each run represent the whole run.
    private static let runsMax: Int64 = 2048
    private static let rowsPerRun = 8

    /// The row of a collection is short, and begins with its number and its length. `kind` is stored after the value, so selecting it would
    /// read all pages of a long string.
    private static let rowsOfRun = """
        SELECT id, substr(key, 1, 1024), 32 + 2 * length(key) + length(value) + CASE WHEN length(value) > 1024 THEN 0 WHEN kind = 0 THEN 0 ELSE
            CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) * (
                SELECT CAST(coalesce(avg(bytes), 0) AS INTEGER) FROM (
                    SELECT 16 + length(place) + length(elements.value) AS bytes FROM elements
                    WHERE collection = CAST(CAST(key_values.value AS TEXT) AS INTEGER) LIMIT 4))
            END
        FROM key_values WHERE id >= ?1 AND id < ?2 ORDER BY id LIMIT \(rowsPerRun)
        """

    /// The replica in `directory` may be open. Rows that it has only in memory are missing, and long keys are cut.
    package static func keys(inReplica directory: String) throws(StorageError) -> [(key: [UInt8], byteCount: Double)] {
        guard let generation = try TableFiles(directory, FileSystem()).generations().max() else { return [] }
        let path = ReplicaDirectory.tablePath(directory, generation: generation)
        return try Reading.file(path, .table) { (connection) throws(StorageError) in
            try keys(connection)
        } ?? []
    }

    private static func keys(_ connection: borrowing Connection) throws(StorageError) -> [(key: [UInt8], byteCount: Double)] {
        let first = try connection.integer("SELECT min(id) FROM key_values") ?? 0
        let last = try connection.integer("SELECT max(id) FROM key_values") ?? 0
        let width = (last - first) / runsMax + 1
        let rows = try connection.prepare(rowsOfRun)
        var keys: [(key: [UInt8], byteCount: Double)] = []
        for start in stride(from: first, through: last, by: Int(width)) {
            try rows.bind(start, at: 1)
            try rows.bind(start + width, at: 2)
            var found: [(id: Int64, key: [UInt8], byteCount: Int64)] = []
            while try rows.step() { found.append((rows.integer(0), rows.bytes(1), rows.integer(2))) }
            rows.reset()
            let scale = found.count < rowsPerRun ? 1 : Double(width) / Double(found[rowsPerRun - 1].id - start + 1)
            keys += found.map { ($0.key, Double($0.byteCount) * scale) }
        }
        return keys
    }
}
