package import DecreeSQLite

/// Samples the keys of a table's file, to estimate how its bytes are spread over the key range. Each sampled key is weighted with the size
/// of all rows that it represents. The work is bounded, whatever the size of the table.
package enum KeySampler {
    /// The row ids are divided into at most this many equal ranges. The first rows of each range are sampled, and stand for all of it.
    private static let rowIDRangeCountMax: Int64 = 2048
    private static let sampledRowsPerIDRange = 8

    /// Selects the first rows of a range of ids, each with its estimated size in bytes. A collection's size is its element count (the
    /// second number in its `value`) times the average size of four of its elements. A `value` above 1,024 bytes must be a string, so
    /// `kind` is not read for it: that column is stored after the value, and reading it would load all of the value's pages.
    private static let sampleQuery = """
        SELECT id, substr(key, 1, 1024), 32 + 2 * length(key) + length(value) + CASE WHEN length(value) > 1024 THEN 0 WHEN kind = 0 THEN 0 ELSE
            CAST(substr(CAST(value AS TEXT), instr(CAST(value AS TEXT), ' ') + 1) AS INTEGER) * (
                SELECT CAST(coalesce(avg(bytes), 0) AS INTEGER) FROM (
                    SELECT 16 + length(place) + length(elements.value) AS bytes FROM elements
                    WHERE collection = CAST(CAST(key_values.value AS TEXT) AS INTEGER) LIMIT 4))
            END
        FROM key_values WHERE id >= ?1 AND id < ?2 ORDER BY id LIMIT \(sampledRowsPerIDRange)
        """

    /// Samples the table of the replica in `directory`, which may be running. Rows that it has only in memory are missed, and long keys are
    /// truncated.
    package static func sampleKeys(inReplica directory: String) throws(StorageError) -> [(key: [UInt8], byteCount: Double)] {
        guard let generation = try TableFiles(directory, FileSystem()).generationsOnDisk().max() else { return [] }
        let path = ReplicaDirectory.tablePath(directory, generation: generation)
        return try ReadOnlyAccess.withConnection(path, .table) { (connection) throws(StorageError) in
            try sampleKeys(connection)
        } ?? []
    }

    private static func sampleKeys(_ connection: borrowing Connection) throws(StorageError) -> [(key: [UInt8], byteCount: Double)] {
        let first = try connection.integer("SELECT min(id) FROM key_values") ?? 0
        let last = try connection.integer("SELECT max(id) FROM key_values") ?? 0
        let width = (last - first) / rowIDRangeCountMax + 1
        let rows = try connection.prepare(sampleQuery)
        var keys: [(key: [UInt8], byteCount: Double)] = []
        for start in stride(from: first, through: last, by: Int(width)) {
            try rows.bind(start, at: 1)
            try rows.bind(start + width, at: 2)
            var found: [(id: Int64, key: [UInt8], byteCount: Int64)] = []
            while try rows.step() { found.append((rows.integer(0), rows.bytes(1), rows.integer(2))) }
            rows.reset()
            let scale = found.count < sampledRowsPerIDRange ? 1 : Double(width) / Double(found[sampledRowsPerIDRange - 1].id - start + 1)
            keys += found.map { ($0.key, Double($0.byteCount) * scale) }
        }
        return keys
    }
}
