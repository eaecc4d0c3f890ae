import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Operations on a table's file that no replica has open. They turn a copy of a table into a snapshot, or a snapshot into a table.
enum SnapshotFile {
    /// Turns a table's copy from SQLite's backup API into a self-contained snapshot file. It removes the write-ahead log and free pages,
    /// and stores `group`, the Paxos group's configurations and settings up to the snapshot's slot.
    static func makeSelfContained(_ path: String, _ group: ConfigurationHistory, vfs: String?, checksums: PageChecksums? = nil)
        throws(StorageError)
    {
        let mode = try withWriteConnection(path, vfs, checksums) { (connection) throws(StorageError) in
            let mode = try connection.text("PRAGMA journal_mode = DELETE")
            try connection.execute("PRAGMA synchronous = OFF")
            let transaction = try connection.begin()
            try ConfigurationHistory.deleteAllRows(connection)
            try group.write(connection)
            try transaction.commit()
            let freePageCount = try connection.integer("PRAGMA freelist_count") ?? 0
            let pageCount = try connection.integer("PRAGMA page_count") ?? 0
            // Drop the free pages by switching to `auto_vacuum = FULL`, whose commit goes through the freelist once. `incremental_vacuum`
            // would search that list for each page, which takes minutes after a large split.
            if freePageCount > pageCount / 8 { try connection.execute("PRAGMA auto_vacuum = FULL; PRAGMA auto_vacuum = INCREMENTAL") }
            return mode
        }
        guard mode == "delete" else { throw StorageError(.busy, "\(path) is open in another program") }
    }

    /// Downgrades a snapshot to schema version 24, so that a peer of release 0.7.0 can install it. Version 25 differs only in its triggers.
    static func revertToVersion24(_ path: String, vfs: String?, checksums: PageChecksums) throws(StorageError) {
        try withWriteConnection(path, vfs, checksums) { (connection) throws(StorageError) in
            try connection.execute("PRAGMA synchronous = OFF")
            let transaction = try connection.begin()
            try connection.execute("DELETE FROM migrations WHERE number = 25; PRAGMA user_version = 24")
            try connection.withWritableSchema { () throws(StorageError) in
                try connection.execute(
                    "UPDATE sqlite_schema SET sql = replace(sql, 'RAISE(ROLLBACK', 'RAISE(ABORT') WHERE type = 'trigger'")
            }
            try transaction.commit()
        }
    }

    /// Deletes a snapshot's orphaned elements, and copies it with `VACUUM INTO`, so that no deleted bytes remain in the new file `copy`.
    static func copyLiveRows(of path: String, to copy: String, keepingSessions: Bool, vfs: String?) throws(StorageError) {
        try withWriteConnection(path, vfs) { (connection) throws(StorageError) in
            try connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")
            // The file of an earlier release may lack these tables.
            if try connection.hasTable("element_rows") {
                let removed = "element_rows WHERE collection IN (SELECT collection FROM removed_collections)"
                try connection.execute(
                    "DELETE FROM long_values WHERE id IN (SELECT long_value FROM \(removed)); DELETE FROM \(removed); DELETE FROM removed_collections"
                )
            }
            if !keepingSessions {
                try connection.execute("DELETE FROM sessions")
                if try connection.hasTable("deferred") { try connection.execute("DELETE FROM deferred WHERE id % 4 = 2") }
                try AuxiliaryStateTables.updateCombinedChecksum(connection)
            }
            // Prefix a path that starts with `file:`, since SQLite would parse it as a URI.
            try connection.prepare("VACUUM INTO ?1").run(with: copy.hasPrefix("file:") ? "./" + copy : copy)
        }
    }

    /// Creates a witness's table at `path`, where no file exists yet. The table records `slot`, and has no keys.
    @discardableResult
    static func createEmptyWitnessTable(_ path: String, of witness: TableState, at slot: Slot, _ environment: StorageEnvironment)
        throws(StorageError)
        -> TableState
    {
        invariant(witness.incarnation.isWitness, "only a witness skips slots without their rows")
        let state = TableState(
            owner: witness.owner, incarnation: witness.incarnation, fileGeneration: witness.fileGeneration, appliedUpTo: slot)
        try createEmptyTable(path, state, environment)
        return state
    }

    /// Replaces any file at `path` with an empty table, which has applied nothing and belongs to no running replica.
    static func replaceWithEmptyTable(_ path: String, for owner: ReplicaOwner, _ environment: StorageEnvironment) throws(StorageError) {
        try environment.fileSystem.delete(path)
        try createEmptyTable(
            path, TableState(owner: owner, incarnation: Incarnation(random: 1, isWitness: false), fileGeneration: 1), environment)
    }

    /// Creates an empty table at `path`, where no file exists yet. The commit syncs the whole file.
    private static func createEmptyTable(_ path: String, _ state: TableState, _ environment: StorageEnvironment) throws(StorageError) {
        try environment.fileSystem.write(try DatabaseTemplate.bytes(.table, vfs: environment.vfs), to: path, at: 0)
        try withWriteConnection(path, environment.vfs) { (connection) throws(StorageError) in
            let transaction = try connection.begin()
            try state.insert(connection)
            try transaction.commit()
        }
    }

    /// Writes the owner, incarnation and generation of `state` into a snapshot's file, so that it can serve as that replica's table. The
    /// file keeps its name, and is durable on return.
    static func convertToReplicaTable(
        _ path: String, checksums: PageChecksums, as state: TableState, forgetsSessions: Bool = false, _ environment: StorageEnvironment
    ) throws(StorageError) {
        try withWriteConnection(path, environment.vfs, checksums) { (connection) throws(StorageError) in
            // The file of a backup or a peer may come from an older release.
            try Schema.upgrade(connection, .table)
            try connection.execute("PRAGMA synchronous = FULL")
            let transaction = try connection.begin()
            try ConfigurationHistory.deleteAllRows(connection)
            if forgetsSessions {
                try connection.execute("DELETE FROM sessions")
                try AuxiliaryStateTables.updateCombinedChecksum(connection)
            }
            try state.writeOwnerColumns(connection)
            try transaction.commit()
        }
        try environment.fileSystem.sync(path)
    }

    static func upgradeSchema(_ path: String, _ vfs: String?) throws(StorageError) {
        let connection = try Database.connect(path, .readWrite, vfs: vfs)
        try Schema.upgrade(connection, .table)
        _ = try ViewsAndTriggers.restore(in: connection, .table)
    }

    private static func withWriteConnection<Result>(
        _ path: String, _ vfs: String?, _ checksums: PageChecksums? = nil, _ body: (borrowing Connection) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs, checksums: checksums)
        return try body(connection)
    }
}
