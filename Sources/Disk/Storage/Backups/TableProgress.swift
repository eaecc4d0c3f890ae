package import Paxos
import Rows
import SQLite
package import ShardState

/// How far the file of a table has come, as of one moment. Its node may run.
package struct TableProgress {
    package let appliedUpTo: Slot
    /// Whether the file has all views of this release.
    package let hasCurrentSchema: Bool
    /// False if no key and no field has a TTL. A file of an older release is not asked.
    package let mayExpireKeys: Bool
    package let transfers: KeyTransfers
    /// The slot of the oldest command that runs in steps, or waits.
    package let firstDeferred: Slot?
    private let deferred: DeferredCommands

    package init(path: String) throws(StorageError) {
        let found: TableProgress? = try Reading.file(path, .table) { (connection) throws(StorageError) in
            try TableProgress(connection, path)
        }
        guard let found else { throw .damaged(path, "it is missing or empty") }
        self = found
    }

    private init(_ connection: borrowing Connection, _ path: String) throws(StorageError) {
        var deferred: DeferredCommands = try DeferredRows.read(connection, path)
        deferred.parts = try PartRows.read(connection, path)
        self.deferred = deferred
        firstDeferred = deferred.firstSlot.map { Slot($0) }
        appliedUpTo = try TableState.read(connection, path)?.appliedUpTo ?? Slot.none
        let isCurrent: Bool = try Schema.check(connection, path, .table) == DatabaseKind.table.migrations.count
        hasCurrentSchema = isCurrent
        mayExpireKeys = try stored(path) { () throws(SQLiteError) -> Bool in
            guard isCurrent else { return true }
            return try connection.integer("SELECT EXISTS (SELECT 1 FROM key_values WHERE expires_at IS NOT NULL)") == 1
        }
        transfers = try TransferRows.read(connection, path)
    }

    /// The transactions across shards that have a part in it.
    package var parts: [OpenTransaction] { deferred.parts.all.map(\.open) }

    /// Whether the file has rows that a flush has taken from clients, and has yet to delete.
    package var hasFlushedRows: Bool { !deferred.flushedRows.isEmpty }

    /// Whether a deferred command or an open transaction may change this stored key.
    package func mayChange(_ key: [UInt8]) -> Bool { hasFlushedRows || deferred.write(key) }
}
