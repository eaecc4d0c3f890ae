package import Paxos
import SQLite

/// What the file of a backup says about itself. Only `SnapshotVerification` reads all of its rows.
package struct BackupFile: Hashable, Sendable {
    package let cluster: String
    package let shardName: String
    package let slot: Slot
    /// The lowest key and the highest one. Empty if the file has no keys.
    package let outerKeys: [[UInt8]]

    package init(path: String) throws(StorageError) {
        let connection = try Database.connect(path, .immutable, vfs: nil)
        guard try Schema.check(connection, path, .table) > 0, let state = try TableState.read(connection, path) else {
            throw StorageError(.damaged, "\(path) is empty")
        }
        let keys = try stored(path) { () throws(SQLiteError) -> [[UInt8]] in
            let statement = try connection.prepare("SELECT (SELECT min(key) FROM key_values), (SELECT max(key) FROM key_values)")
            guard try statement.step(), !statement.isNull(0) else { return [] }
            return [statement.bytes(0), statement.bytes(1)]
        }
        cluster = state.owner.cluster
        shardName = state.owner.shardName
        slot = state.appliedUpTo
        outerKeys = keys
    }
}
