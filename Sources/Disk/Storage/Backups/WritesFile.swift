package import DecreePaxos
package import DecreeSQLite

/// A temporary SQLite file with the view `writes`, which `decree sql` fills from the logs.
package struct WritesFile {
    /// One command. Its text is stored once, however many keys it has.
    package struct Row {
        package typealias Key = (database: UInt8, name: [UInt8])

        let slot: Slot
        let stamp: Stamp
        let node: String?
        /// Empty for a flush.
        let keys: [Key]
        let command: String
        let redisCommand: String

        package init(_ entry: SlottedEntry, node: String?, keys: [Key], command: String, redisCommand: String) {
            slot = entry.slot
            stamp = entry.entry.stamp
            self.node = node
            self.keys = keys
            self.command = command
            self.redisCommand = redisCommand
        }
    }

    private let path: String

    package init(path: String) throws(StorageError) {
        self.path = path
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute(
            """
            PRAGMA synchronous = OFF;
            CREATE TABLE logged_commands (
                id INTEGER PRIMARY KEY, stamp INTEGER, node TEXT, command TEXT, shard TEXT, slot INTEGER, redis_command TEXT);
            CREATE TABLE logged_keys (id INTEGER, key TEXT, database INTEGER);
            CREATE VIEW writes AS
            SELECT strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time, node, key, command, database, shard, slot,
                redis_command
            FROM logged_keys CROSS JOIN logged_commands USING (id)
            """)
    }

    package func add(_ rows: [Row], of shard: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")
        let transaction: Transaction = try connection.begin()
        var id: Int64 = try connection.integer("SELECT max(id) FROM logged_commands") ?? 0
        let commands: Statement = try connection.prepare("INSERT INTO logged_commands VALUES (?1, ?2, nullif(?3, ''), ?4, ?5, ?6, ?7)")
        let keys: Statement = try connection.prepare("INSERT INTO logged_keys VALUES (?1, CAST(?2 AS TEXT), ?3)")
        for row in rows {
            id += 1
            try commands.run(
                with: id, Int64(clamping: row.stamp.rawValue), row.node ?? "", row.command, shard, Int64(clamping: row.slot.rawValue),
                row.redisCommand)
            if row.keys.isEmpty { try connection.execute("INSERT INTO logged_keys (id) VALUES (\(id))") }
            for key in row.keys {
                try keys.bind(id, at: 1)
                try keys.bind(Int64(key.database), at: 3)
                try keys.binding(key.name, at: 2) { () throws(StorageError) in try keys.run() }
            }
        }
        try transaction.commit()
    }
}
