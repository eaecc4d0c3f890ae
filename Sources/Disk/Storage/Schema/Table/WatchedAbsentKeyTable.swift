import DecreeSQLite
import DecreeShardState

/// The SQL table `absent_keys`: the keys that did not exist when a client ran `WATCH` on them, and have not been written since.
enum WatchedAbsentKeyTable: AuxiliaryStateTable {
    static let damageMessage = "the row of a watched key does not match its checksum"

    static func write(_ changes: [(checksum: UInt64, version: UInt64?)], _ connection: borrowing Connection) throws(StorageError) {
        guard !changes.isEmpty else { return }
        let put = try connection.prepare("INSERT OR REPLACE INTO absent_keys (key_checksum, version, checksum) VALUES (?1, ?2, ?3)")
        let remove = try connection.prepare("DELETE FROM absent_keys WHERE key_checksum = ?1")
        for (key, version) in changes {
            if let version {
                try put.run(with: key, version, RowChecksum.of(absentKey: key, version: version))
            } else {
                try remove.run(with: key)
            }
        }
    }

    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> AbsentKeys? {
        guard try connection.hasTable("absent_keys") else { return AbsentKeys() }
        let rows = try connection.rowsIfAllValid("SELECT key_checksum, version, checksum FROM absent_keys") { row in
            let key = row.unsigned(0)
            let version = row.unsigned(1)
            return RowChecksum.of(absentKey: key, version: version) == row.unsigned(2) ? (key, version) : nil
        }
        return rows.map { AbsentKeys(Dictionary($0, uniquingKeysWith: { $1 })) }
    }
}
