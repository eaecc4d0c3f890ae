import DecreePaxos
import DecreeRows
package import DecreeSQLite

/// A temporary SQLite file whose view `writes` lists the write commands in the shards' logs, so that `decree sql` can query them.
package final class WritesFile {
    /// One logged command with the keys that it writes. Its text is stored once, however many keys it has.
    package struct Row {
        package enum Keys {
            case named([(database: UInt8, name: [UInt8])])
            /// The command is a `FLUSHDB` of this database, or a `FLUSHALL` if the database is nil.
            case flushed(database: UInt8?)
        }

        let slot: Slot
        let position: Int
        let stamp: Stamp
        let node: String?
        let keys: Keys
        let command: String
        let redisCommand: String

        package init(_ origin: KeyWatch.Origin, position: Int, node: String?, keys: Keys, command: String, redisCommand: String) {
            slot = origin.slot
            stamp = origin.stamp
            self.position = position
            self.node = node
            self.keys = keys
            self.command = command
            self.redisCommand = redisCommand
        }
    }

    private let path: String
    /// The shard being added, and one rowid of `logged_keys` for each Redis database: the last one at that database's latest flush, or
    /// before the shard's first row. The next `FLUSHDB` or `FLUSHALL` is listed as deleting the keys in the rows after it.
    private var flushBoundaries: (shard: String, lastRows: [Int64])?

    package init(path: String) throws(StorageError) {
        self.path = path
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute(
            """
            PRAGMA synchronous = OFF;
            CREATE TABLE logged_commands (
                id INTEGER PRIMARY KEY, stamp INTEGER, node TEXT, command TEXT, shard TEXT, slot INTEGER, redis_command TEXT,
                position INTEGER);
            CREATE TABLE logged_keys (id INTEGER, key TEXT, database INTEGER);
            CREATE VIEW writes AS
            SELECT strftime('%Y-%m-%d %H:%M:%f', stamp / 1000.0, 'unixepoch') AS time, node, key, command, database, shard, slot,
                redis_command, position
            FROM logged_keys CROSS JOIN logged_commands USING (id)
            """)
    }

    /// Adds commands from a shard's log. All commands of one shard have to be added before those of the next.
    package func add(_ rows: [Row], of shard: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")
        let transaction: Transaction = try connection.begin()
        var id: Int64 = try connection.integer("SELECT max(id) FROM logged_commands") ?? 0
        let commands: Statement = try connection.prepare("INSERT INTO logged_commands VALUES (?1, ?2, nullif(?3, ''), ?4, ?5, ?6, ?7, ?8)")
        let keys: Statement = try connection.prepare("INSERT INTO logged_keys VALUES (?1, CAST(?2 AS TEXT), ?3)")
        if flushBoundaries?.shard != shard {
            flushBoundaries = (shard, Array(repeating: try Self.lastKeyRowID(connection), count: DecreeRows.Database.count))
        }
        for row in rows {
            id += 1
            try commands.run(
                with: id, Int64(clamping: row.stamp.rawValue), row.node ?? "", row.command, shard, Int64(clamping: row.slot.rawValue),
                row.redisCommand, Int64(row.position))
            switch row.keys {
            case .flushed(let database): try addFlush(id, of: database, connection)
            case .named(let all):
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
    private func addFlush(_ id: Int64, of database: UInt8?, _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("INSERT INTO logged_keys (id) VALUES (\(id))")
        for (number, last) in (flushBoundaries?.lastRows ?? []).enumerated() where database == nil || database == UInt8(number) {
            try connection.execute(
                "INSERT INTO logged_keys SELECT DISTINCT \(id), key, database FROM logged_keys WHERE rowid > \(last) AND database = \(number)"
            )
            flushBoundaries?.lastRows[number] = try Self.lastKeyRowID(connection)
        }
    }

    private static func lastKeyRowID(_ connection: borrowing Connection) throws(StorageError) -> Int64 {
        try connection.integer("SELECT max(rowid) FROM logged_keys") ?? 0
    }
}
