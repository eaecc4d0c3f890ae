import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeSQLite
import DecreeShardState

/// Reads and writes the users that `ACL SETUSER` has defined. They are one JSON text, kept in the cluster map's table or in a single-file
/// backup.
package enum StoredACLUsers {
    /// The key under which the cluster map's table stores the users.
    package static let clusterMapKey: String = "users"

    /// Returns the users' JSON from the cluster map's table or snapshot at `path`, or nil if it has none.
    package static func json(inClusterMapTable path: String) throws(StorageError) -> String? {
        try StoredTable.readIfPresent(path)?.value(of: Array(clusterMapKey.utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns each value that these entries of the cluster map's log try to store as the ACL users' JSON, in log order. Each write is a
    /// compare-and-swap that raises the JSON's version. So if several values have the same version, only the first took effect.
    package static func jsonWriteAttempts(in entries: [SlottedEntry]) -> [String] {
        var texts: [String] = []
        for case .command(let bytes) in entries.map(\.entry.content) {
            guard case .transaction(let transaction)? = try? SessionCommand(bytes: bytes).mutation else { continue }
            for case let write as SetString in transaction.writes where write.key == Array(clusterMapKey.utf8) {
                texts.append(String(decoding: write.value, as: UTF8.self))
            }
        }
        return texts
    }

    package static func json(inBackup path: String) throws(StorageError) -> String? {
        try ReadOnlyAccess.withConnection(path, .table) { (connection) throws(StorageError) in
            try connection.hasTable("saved_users") ? connection.text("SELECT json FROM saved_users") : nil
        } ?? nil
    }

    /// Stores the ACL users in an extra SQL table of a single-file backup. A backup directory has the file `users.json` for them instead.
    package static func add(_ text: String, toBackup path: String) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: nil)
        try connection.execute("CREATE TABLE saved_users (json TEXT NOT NULL)")
        try connection.prepare("INSERT INTO saved_users VALUES (?1)").run(with: text)
    }

    /// Erases the ACL users from a backup's copy before it becomes a replica's table, so that they do not end up in that replica's
    /// snapshots.
    static func erase(fromBackupCopy path: String, vfs: String?) throws(StorageError) {
        let connection: Connection = try Database.connect(path, .readWrite, vfs: vfs)
        try connection.execute("PRAGMA secure_delete = ON; DROP TABLE IF EXISTS saved_users")
    }
}
