package import Paxos
import SQLite

/// A temporary SQLite file with the table `writes`, which `decree sql` fills from the logs.
package struct WritesFile {
    package struct Row {
        let slot: Slot
        let stamp: Stamp
        let node: String?
        let database: UInt8?
        let key: [UInt8]?
        let command: String

        package init(_ entry: SlottedEntry, node: String?, database: UInt8?, key: [UInt8]?, command: String) {
            (slot, stamp, self.node, self.database, self.key, self.command) = (entry.slot, entry.entry.stamp, node, database, key, command)
        }
    }

    private let path: String

    package init(path: String) throws(StorageError) {
        self.path = path
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try stored(path) { () throws(SQLiteError) in
            try connection.execute(
                """
                PRAGMA synchronous = OFF;
                CREATE TABLE writes (time TEXT, node TEXT, key TEXT, command TEXT, database INTEGER, shard TEXT, slot INTEGER)
                """)
        }
    }

    /// Whether the table's file has all views of this release.
    package static func isCurrent(table path: String) throws(StorageError) -> Bool {
        try Reading.file(path, .table) { (connection) throws(StorageError) in try Schema.check(connection, path, .table) }
            == DatabaseKind.table.migrations.count
    }

    package func add(_ rows: [Row], of shard: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try stored(path) { () throws(SQLiteError) in
            try connection.execute("PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF")
            let transaction: Transaction = try connection.begin()
            let statement: Statement = try connection.prepare(
                """
                INSERT INTO writes VALUES (
                    strftime('%Y-%m-%d %H:%M:%f', ?1 / 1000.0, 'unixepoch'), nullif(?2, ''), iif(?8, CAST(?3 AS TEXT), NULL), ?4, ?5, ?6, ?7)
                """)
            for row in rows {
                try statement.bind(row.stamp.rawValue, at: 1)
                try statement.bind(row.node ?? "", at: 2)
                try statement.bind(row.command, at: 4)
                try statement.bind(row.database.map(UInt64.init), at: 5)
                try statement.bind(shard, at: 6)
                try statement.bind(row.slot.rawValue, at: 7)
                try statement.bind(Int64(row.key == nil ? 0 : 1), at: 8)
                try statement.binding(row.key ?? [], at: 3) { () throws(SQLiteError) in try statement.run() }
            }
            try transaction.commit()
        }
    }
}
