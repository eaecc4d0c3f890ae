import DecreePaxos
import DecreeRows
package import DecreeSQLite

/// A temporary SQLite file whose view `writes` lists the write commands in the shards' logs, so that `decree sql` can query them.
package final class WriteHistoryDatabase {
    /// One logged command with the keys that it writes. Its text is stored once, however many keys it has.
    package struct LoggedCommand {
        package enum WrittenKeys {
            case individual([(database: UInt8, name: [UInt8])])
            /// The command is a `FLUSHDB` of this database, or a `FLUSHALL` if the database is nil.
            case wholeDatabase(database: UInt8?)
        }

        let slot: Slot
        let indexInLogEntry: Int
        /// The `POSITION` in the command's displayed id, `SHARD:SLOT.POSITION`. Nil if the id is just `SHARD:SLOT`.
        let positionInSlot: Int?
        let stamp: Stamp
        let originNodeName: String?
        let writtenKeys: WrittenKeys
        let displayText: String
        let redisSyntaxText: String
        let commandName: String?

        package init(
            _ origin: CommandOrigin, indexInLogEntry: Int, originNodeName: String?, writtenKeys: WrittenKeys,
            displayText: String, redisSyntaxText: String, commandName: String?
        ) {
            slot = origin.slot
            stamp = origin.stamp
            positionInSlot = origin.position
            self.indexInLogEntry = indexInLogEntry
            self.originNodeName = originNodeName
            self.writtenKeys = writtenKeys
            self.displayText = displayText
            self.commandName = commandName
            self.redisSyntaxText = redisSyntaxText
        }
    }

    private let path: String
    /// The shard being added, and one rowid of `logged_keys` for each Redis database: the last row before its latest flush, or before the
    /// shard's first row. The keys in all later rows are listed as deleted by the next `FLUSHDB` or `FLUSHALL`.
    private var keyRowIDsAtLastFlush: (shard: String, lastRows: [Int64])?

    package init(path: String) throws(StorageError) {
        self.path = path
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute(
            """
            PRAGMA synchronous = OFF;
            CREATE TABLE logged_commands (
                id INTEGER PRIMARY KEY, stamp INTEGER, node TEXT, command TEXT, shard TEXT, slot INTEGER, redis_command TEXT,
                position INTEGER, position_in_name INTEGER, command_name TEXT);
            CREATE TABLE logged_keys (id INTEGER, key TEXT, database INTEGER);
            CREATE VIEW writes AS
            SELECT strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time, node, key, command, database, shard, slot,
                redis_command, position, shard || ':' || slot || coalesce('.' || position_in_name, '') AS name, command_name
            FROM logged_keys CROSS JOIN logged_commands USING (id)
            """)
    }

    /// Adds commands from a shard's log. All commands of one shard have to be added before those of the next.
    package func add(_ rows: [LoggedCommand], of shard: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")
        let transaction: Transaction = try connection.begin()
        var id = try connection.integer("SELECT max(id) FROM logged_commands") ?? 0
        let commands: Statement = try connection.prepare(
            "INSERT INTO logged_commands VALUES (?1, ?2, nullif(?3, ''), ?4, ?5, ?6, ?7, ?8, nullif(?9, -1), nullif(?10, ''))")
        let keys: Statement = try connection.prepare("INSERT INTO logged_keys VALUES (?1, CAST(?2 AS TEXT), ?3)")
        if keyRowIDsAtLastFlush?.shard != shard {
            keyRowIDsAtLastFlush = (
                shard, Array(repeating: try Self.lastLoggedKeyRowID(connection), count: DecreeRows.Database.count)
            )
        }
        for row in rows {
            id += 1
            try commands.run(
                with: id, Int64(clamping: row.stamp.rawValue), row.originNodeName ?? "", row.displayText, shard,
                Int64(clamping: row.slot.rawValue),
                row.redisSyntaxText, Int64(row.indexInLogEntry), Int64(row.positionInSlot ?? -1), row.commandName ?? "")
            switch row.writtenKeys {
            case .wholeDatabase(let database): try addKeysDeletedByFlush(id, of: database, connection)
            case .individual(let all):
                for key in all {
                    try keys.bind(id, at: 1)
                    try keys.bind(Int64(key.database), at: 3)
                    try keys.binding(key.name, at: 2) { () throws(StorageError) in try keys.run() }
                }
            }
        }
        try transaction.commit()
    }

    /// Records a `FLUSHDB` or `FLUSHALL` in `logged_keys`. It adds one row without a key, so that the command always shows, and one row for
    /// each key that the log has written since the previous flush.
    private func addKeysDeletedByFlush(_ id: Int64, of database: UInt8?, _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("INSERT INTO logged_keys (id) VALUES (\(id))")
        for (number, last) in (keyRowIDsAtLastFlush?.lastRows ?? []).enumerated() where database == nil || database == UInt8(number) {
            try connection.execute(
                "INSERT INTO logged_keys SELECT DISTINCT \(id), key, database FROM logged_keys WHERE rowid > \(last) AND database = \(number)"
            )
            keyRowIDsAtLastFlush?.lastRows[number] = try Self.lastLoggedKeyRowID(connection)
        }
    }

    private static func lastLoggedKeyRowID(_ connection: borrowing Connection) throws(StorageError) -> Int64 {
        try connection.integer("SELECT max(rowid) FROM logged_keys") ?? 0
    }
}
