import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeSQLite
import DecreeShardState

/// The text that `ACL SETUSER` has made, where a table's file holds it.
package enum StoredUsers {
    /// The key in the map's table.
    package static let key: String = "users"

    /// `path` is the table of a replica of the map, or its snapshot.
    package static func text(inMap path: String) throws(StorageError) -> String? {
        try StoredTable.ifPresent(path)?.value(of: Array(key.utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The texts that these entries of the map's log propose. Each is a compare-and-swap that raises the version, so the first text with a
    /// version is the one that won.
    package static func texts(in entries: [SlottedEntry]) -> [String] {
        var texts: [String] = []
        for case .command(let bytes) in entries.map(\.entry.content) {
            guard case .transaction(let transaction)? = try? SessionCommand(bytes: bytes).mutation else { continue }
            for case let write as SetString in transaction.writes where write.key == Array(key.utf8) {
                texts.append(String(decoding: write.value, as: UTF8.self))
            }
        }
        return texts
    }

    package static func text(inBackup path: String) throws(StorageError) -> String? {
        try Reading.file(path, .table) { (connection) throws(StorageError) in
            try connection.hasTable("saved_users") ? connection.text("SELECT json FROM saved_users") : nil
        } ?? nil
    }

    /// A backup in one file has no other place for them.
    package static func add(_ text: String, toBackup path: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute("CREATE TABLE saved_users (json TEXT NOT NULL)")
        try connection.prepare("INSERT INTO saved_users VALUES (?1)").run(with: text)
    }

    /// A replica would pass them on to each of its snapshots.
    static func remove(fromCopy path: String, vfs: String?) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: vfs)
        try connection.execute("PRAGMA secure_delete = ON; DROP TABLE IF EXISTS saved_users")
    }
}
