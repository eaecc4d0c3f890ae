import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Changes a table's file that no replica uses: to finish a snapshot of a table, or to make a table of a snapshot.
enum SnapshotFile {
    /// Makes a backup's copy a file of its own. It gets rid of the write-ahead log and of free pages, and adds what was chosen about the
    /// group up to the snapshot's slot.
    static func finish(_ path: String, _ group: GroupRecord, vfs: String?, checksums: PageChecksums? = nil) throws(StorageError) {
        let mode = try changing(path, vfs, checksums) { (connection) throws(StorageError) in
            let mode = try connection.text("PRAGMA journal_mode = DELETE")
            try connection.execute("PRAGMA synchronous = OFF")
            let transaction = try connection.begin()
            try GroupRecord.clear(connection)
            try group.write(connection)
            try transaction.commit()
            let free = try connection.integer("PRAGMA freelist_count") ?? 0
            let all = try connection.integer("PRAGMA page_count") ?? 0
            // `incremental_vacuum` would search the list of free pages for each page, which takes minutes after a large split. A commit in
            // the full mode goes through that list once.
            if free > all / 8 { try connection.execute("PRAGMA auto_vacuum = FULL; PRAGMA auto_vacuum = INCREMENTAL") }
            return mode
        }
        guard mode == "delete" else { throw StorageError(.busy, "\(path) is open in another program") }
    }

    /// Makes a witness's table at `path`, which is free. It holds nothing but its slot.
    @discardableResult
    static func makeWithoutRows(_ path: String, of witness: TableState, at slot: Slot, _ environment: StorageEnvironment)
        throws(StorageError)
        -> TableState
    {
        invariant(witness.incarnation.isWitness, "only a witness skips slots without their rows")
        let state = TableState(owner: witness.owner, incarnation: witness.incarnation, generation: witness.generation, appliedUpTo: slot)
        try makeEmpty(path, state, environment)
        return state
    }

    /// Makes the file at `path` the table of a shard that has applied nothing, and that belongs to no running replica.
    static func replaceWithEmpty(_ path: String, for owner: ReplicaOwner, _ environment: StorageEnvironment) throws(StorageError) {
        try environment.fileSystem.delete(path)
        try makeEmpty(path, TableState(owner: owner, incarnation: Incarnation(random: 1, isWitness: false), generation: 1), environment)
    }

    /// Makes a table at `path`, which is free. The commit syncs the whole file.
    private static func makeEmpty(_ path: String, _ state: TableState, _ environment: StorageEnvironment) throws(StorageError) {
        try environment.fileSystem.write(try DatabaseTemplate.bytes(.table, vfs: environment.vfs), to: path, at: 0)
        try changing(path, environment.vfs) { (connection) throws(StorageError) in
            let transaction = try connection.begin()
            try state.insert(connection)
            try transaction.commit()
        }
    }

    /// Makes the file the table of this incarnation of the replica. The file keeps its name, and is durable on return.
    static func adopt(
        _ path: String, checksums: PageChecksums, as state: TableState, forgetsSessions: Bool = false, _ environment: StorageEnvironment
    ) throws(StorageError) {
        try changing(path, environment.vfs, checksums) { (connection) throws(StorageError) in
            // The file of a backup or a peer may come from an older release.
            try Schema.upgrade(connection, .table)
            try connection.execute("PRAGMA synchronous = FULL")
            let transaction = try connection.begin()
            try GroupRecord.clear(connection)
            if forgetsSessions {
                try connection.execute("DELETE FROM sessions")
                try MachineTables.writeHash(connection)
            }
            try state.writeOwner(connection)
            try transaction.commit()
        }
        try environment.fileSystem.sync(path)
    }

    static func upgrade(_ path: String, _ vfs: String?) throws(StorageError) {
        try Schema.upgrade(Database.connect(path, .readWrite, vfs: vfs), .table)
    }

    private static func changing<Result>(
        _ path: String, _ vfs: String?, _ checksums: PageChecksums? = nil, _ body: (borrowing Connection) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        let connection = try Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfs, checksums: checksums)
        return try body(connection)
    }
}
