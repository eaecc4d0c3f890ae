import Commands
import Paxos
import Rows
import SQLite
package import ShardState

/// Which keys a replica's files or a backup hold. It reads through SQLite only, so the replica may be open.
package struct StoredKeys: Sendable {
    package let transfers: KeyTransfers
    private let files: Files

    private enum Files: Sendable {
        case replica(directory: String)
        case backup(path: String)
    }

    /// Reads no file until it is asked for a key.
    package init(replica directory: String, transfers: KeyTransfers) {
        self.transfers = transfers
        files = .replica(directory: directory)
    }

    package init(_ replica: ReplicaInspection) throws(StorageError) {
        var transfers = KeyTransfers()
        if let table = replica.table { transfers = try Self.transfers(in: table.path) }
        self.init(replica: replica.path, transfers: transfers)
    }

    package init(backup path: String) throws(StorageError) {
        transfers = try Self.transfers(in: path)
        files = .backup(path: path)
    }

    /// A key of the table in one of these ranges; nil if there is none.
    package func key(in ranges: [KeyBounds]) throws(StorageError) -> [UInt8]? {
        guard !ranges.isEmpty, let path = try tablePath() else { return nil }
        let found = try Reading.file(path, .table) { (connection) throws(StorageError) -> [UInt8]? in
            try stored(path) { () throws(SQLiteError) in try Self.key(in: ranges, connection) }
        }
        return found ?? nil
    }

    /// The same for keys that the log writes after the slot of the table's file. After a crash they may be acknowledged, and in no table yet.
    package func loggedKey(in ranges: [KeyBounds]) throws(StorageError) -> [UInt8]? {
        guard !ranges.isEmpty, case .replica(let directory) = files else { return nil }
        let replica = try ReplicaInspection(directory: directory, entriesMax: 0)
        let written = replica.table?.appliedUpTo ?? .none
        guard written < replica.lastSlot else { return nil }
        for inspected in try ReplicaInspection(directory: directory, entriesMax: written.distance(to: replica.lastSlot)).lastEntries {
            guard case .command(let bytes)? = inspected.entry?.content, let command = try? SessionCommand(bytes: bytes) else { continue }
            let keys = Self.keys(writtenBy: command.mutation)
            if let key = keys.first(where: { key in ranges.contains { $0.contains(key) } }) { return key }
        }
        return nil
    }

    /// Leaves out what is only watched or deleted: release 0.2.0 has logged watched keys of other shards.
    private static func keys(writtenBy mutation: Mutation) -> [[UInt8]] {
        switch mutation {
        case .transaction(let transaction):
            transaction.writes.flatMap { keys(writtenBy: .write($0)) }
        case .twoPhase(.prepare(let prepare)): keys(writtenBy: .transaction(prepare.transaction))
        case .twoPhase, .write(.other(is DeleteKeys)), .write(.other(is GetAndDelete)), .write(.other(is DeleteIfEqual)), .removeExpired,
            .watchAbsent:
            []
        default: mutation.keys.all
        }
    }

    private func tablePath() throws(StorageError) -> String? {
        switch files {
        case .replica(let directory): try ReplicaInspection(directory: directory, entriesMax: 0).table?.path
        case .backup(let path): path
        }
    }

    private static func transfers(in path: String) throws(StorageError) -> KeyTransfers {
        try Reading.file(path, .table) { (connection) throws(StorageError) in try TransferRows.read(connection, path) } ?? KeyTransfers()
    }

    private static func key(in ranges: [KeyBounds], _ connection: borrowing Connection) throws(SQLiteError) -> [UInt8]? {
        for range in ranges {
            let statement = try connection.prepare("SELECT key FROM key_values WHERE key >= ?1 ORDER BY key LIMIT 1")
            let first = try statement.binding(range.lower, at: 1) { () throws(SQLiteError) -> [UInt8]? in
                try statement.step() ? statement.bytes(0) : nil
            }
            if let first, range.contains(first) { return first }
        }
        return nil
    }
}
