import SQLite
import ShardState

/// The table's `absent_keys`.
enum AbsentKeyRows {
    static let damage = "the row of a watched key does not match its checksum"

    static func write(_ changes: [(checksum: UInt64, version: UInt64?)], _ connection: borrowing Connection) throws(SQLiteError) {
        guard !changes.isEmpty else { return }
        let put = try connection.prepare("INSERT OR REPLACE INTO absent_keys (key_checksum, version, checksum) VALUES (?1, ?2, ?3)")
        let remove = try connection.prepare("DELETE FROM absent_keys WHERE key_checksum = ?1")
        for (key, version) in changes {
            guard let version else {
                try remove.bind(key, at: 1)
                try remove.run()
                continue
            }
            try put.bind(key, at: 1)
            try put.bind(version, at: 2)
            try put.bind(RowChecksum.of(absentKey: key, version: version), at: 3)
            try put.run()
        }
    }

    /// Throws if a row is damaged.
    static func read(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> AbsentKeys {
        let keys = try stored(path) { () throws(SQLiteError) in try Self.rows(connection) }
        guard let keys else { throw StorageError(.damaged, "\(path): \(damage)") }
        return keys
    }

    /// Nil if a row is damaged.
    static func rows(_ connection: borrowing Connection) throws(SQLiteError) -> AbsentKeys? {
        // A file of an older release has no such table, and may be checked before it is migrated.
        guard try connection.integer("SELECT count(*) FROM sqlite_master WHERE name = 'absent_keys'") == 1 else { return AbsentKeys() }
        let statement = try connection.prepare("SELECT key_checksum, version, checksum FROM absent_keys")
        var versions: [UInt64: UInt64] = [:]
        while try statement.step() {
            let (key, version) = (statement.unsigned(0), statement.unsigned(1))
            guard RowChecksum.of(absentKey: key, version: version) == statement.unsigned(2) else { return nil }
            versions[key] = version
        }
        return AbsentKeys(versions)
    }
}
