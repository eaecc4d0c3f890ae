import DecreeRows
import DecreeSQLite

/// Makes a sound table of the copy of a damaged one, by deleting what does not match its checksum.
enum TableRepair {
    /// Returns a line for each loss. Throws `damaged` if the copy is not sound afterwards.
    static func run(on path: String, as owner: ReplicaOwner) throws(StorageError) -> [String] {
        let connection = try Database.connect(path, .readWrite, vfs: nil)
        guard let (found, isSound) = try TableState.unchecked(connection) else {
            throw .missingRow(id: 1, of: "state", in: connection.path)
        }
        try connection.execute("PRAGMA synchronous = OFF; REINDEX")
        var losses = isSound ? [] : ["its state row is damaged, so its slot or its time MAY BE WRONG"]
        losses += try deleteKeys(connection, found) + deleteOthers(connection)
        let state = try TableCheck.count(connection, found).state
        try state.update(with: try connection.prepare(TableState.update))
        try TableState(owner: owner, incarnation: found.incarnation, generation: found.generation).writeOwner(connection)
        if state.keyCount < found.keyCount { losses.append("keys that are left: \(state.keyCount) of \(found.keyCount)") }
        if let problem = try TableCheck.problems(of: connection).first { throw StorageError(.damaged, problem) }
        return losses
    }

    /// A collection with a damaged element goes as a whole.
    private static func deleteKeys(_ connection: borrowing Connection, _ state: TableState) throws(StorageError) -> [String] {
        var keys: [String] = []
        let returning = "RETURNING json_quote(CAST(key AS TEXT))"
        for id in try TableCheck.count(connection, state).damagedIDs {
            keys += try connection.rows("DELETE FROM key_values WHERE id = \(Int64(bitPattern: id)) \(returning)") { $0.text(0) }
        }
        let collections = try TableCheck.damagedCollections(connection).keys.map { "\(Int64(bitPattern: $0))" }.joined(separator: ", ")
        // The row of a collection begins with its number.
        keys += try connection.rows(
            "DELETE FROM key_values WHERE kind > 0 AND CAST(CAST(value AS TEXT) AS INTEGER) IN (\(collections)) \(returning)"
        ) { $0.text(0) }
        try connection.execute(
            """
            DELETE FROM element_rows WHERE collection IN (\(collections));
            DELETE FROM long_values WHERE id NOT IN (SELECT long_value FROM element_rows WHERE long_value IS NOT NULL)
            """)
        return keys.map { "the key \($0) IS LOST" }
    }

    private static func deleteOthers(_ connection: borrowing Connection) throws(StorageError) -> [String] {
        var losses: [String] = []
        if try SessionTable.rows(connection).contains(where: { RowChecksum.of($0) != $1 }) {
            try connection.execute("DELETE FROM sessions")
            losses.append("its sessions are damaged, so the writes that only the log has ARE LOST")
        }
        if try AbsentKeyTable.rows(connection) == nil {
            try connection.execute("DELETE FROM absent_keys")
            losses.append("its watched keys are damaged, so the transactions with WATCH that only the log has MAY BE WRONG")
        }
        if try LibraryTable.rows(connection) == nil {
            try connection.execute("DELETE FROM function_libraries")
            losses.append("its function libraries ARE LOST: load them again")
        }
        return losses
    }
}
