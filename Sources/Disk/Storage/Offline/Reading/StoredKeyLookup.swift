import DecreeCommands
import DecreePaxos
import DecreeRows
package import DecreeSQLite
package import DecreeShardState

/// Looks up whether a replica's files or a backup hold keys in given ranges. It reads through SQLite only, so the replica may be running.
package struct StoredKeyLookup: Sendable {
    package let keyTransfers: KeyTransfers
    private let source: Source

    private enum Source: Sendable {
        case replica(directory: String)
        case backup(path: String)
    }

    /// Reads no file until a key is looked up, since the caller supplies the shard's record of moved key ranges.
    package init(replica directory: String, keyTransfers: KeyTransfers) {
        self.keyTransfers = keyTransfers
        source = .replica(directory: directory)
    }

    package init(_ replica: StoredReplica) throws(StorageError) {
        self.init(
            replica: replica.directory, keyTransfers: try StoredTable.readIfPresent(replica.tablePath)?.keyTransfers ?? KeyTransfers())
    }

    package init(backup path: String) throws(StorageError) {
        keyTransfers = try StoredTable(path: path).keyTransfers
        source = .backup(path: path)
    }

    /// Returns any key of the table that lies in one of these ranges, or nil if there is none.
    package func anyTableKey(in ranges: [KeyBounds]) throws(StorageError) -> [UInt8]? {
        ranges.isEmpty ? nil : try table()?.anyKey(in: ranges)
    }

    /// Returns any key in these ranges that is written by a log entry that the table's file has not applied yet. After a crash, such a
    /// write may have been acknowledged although no table has it.
    package func anyUnappliedLogKey(in ranges: [KeyBounds]) throws(StorageError) -> [UInt8]? {
        guard !ranges.isEmpty, case .replica(let directory) = source else { return nil }
        var found: [UInt8]?
        // Ignore damaged log rows here. The replica handles them when it starts.
        _ = try StoredLog(path: ReplicaDirectory.ledgerPath(directory)).scanEntriesAndDamage(after: try table()?.appliedUpTo ?? .none) {
            entries in
            for row in entries where found == nil {
                guard case .command(let bytes) = row.entry.content, let command = try? SessionCommand(bytes: bytes) else { continue }
                found = Self.keys(writtenBy: command.mutation).first { key in ranges.contains { $0.contains(key) } }
            }
        }
        return found
    }

    /// Returns the keys that a mutation may store. Keys that it only watches or deletes are left out: in logs of release 0.2.0, a watched
    /// key may belong to another shard, and must not count as stored here.
    private static func keys(writtenBy mutation: Mutation) -> [[UInt8]] {
        switch mutation {
        case .transaction(let transaction):
            transaction.writes.flatMap { keys(writtenBy: .write($0)) }
        case .shared(let shared): shared.writes.flatMap { keys(writtenBy: .write($0)) }
        case .twoPhase(.prepare(let prepare)): keys(writtenBy: .transaction(prepare.transaction))
        case .write(let write) where write.operation is DeleteKeys || write.operation is GetAndDelete || write.operation is DeleteIfEqual:
            []
        case .twoPhase, .removeExpired, .watchAbsent: []
        default: mutation.keys.all
        }
    }

    private func table() throws(StorageError) -> StoredTable? {
        switch source {
        case .replica(let directory): try StoredTable.readIfPresent(StoredReplica(directory: directory).tablePath)
        case .backup(let path): try StoredTable(path: path)
        }
    }
}
