package import DecreePaxos
import DecreeRows
package import DecreeSQLite
package import DecreeShardState

/// A read-only view of a table, a snapshot or a backup for the command-line tools. Its node may be running. The properties are read in one
/// transaction, and verified by their checksums. Only `verifyAllRows` reads the whole file.
package struct StoredTable: Sendable {
    package let path: String
    let state: TableState
    /// Whether the file has had all schema migrations of this release, and so has all of its SQL views.
    package let hasCurrentSchema: Bool
    /// Whether any key or hash field may have a TTL. For a file with an older schema it is assumed to be true, without a query.
    package let mayHaveExpiringKeys: Bool
    /// Whether the file lists its group's members. A snapshot or a backup does, and a replica's table leaves that to its ledger.
    package let hasMemberList: Bool
    package let keyTransfers: KeyTransfers
    private let deferredCommands: DeferredCommands

    package init(path: String) throws(StorageError) {
        guard let found = try Self.readIfPresent(path) else { throw Self.missingFileError(path) }
        self = found
    }

    /// Reads the table at `path`. Returns nil if the file is missing or empty, or has no state row yet.
    package static func readIfPresent(_ path: String) throws(StorageError) -> StoredTable? {
        try ReadOnlyAccess.withConnection(path, .table) { (connection) throws(StorageError) in try StoredTable(connection) } ?? nil
    }

    private init?(_ connection: borrowing Connection) throws(StorageError) {
        guard let state = try TableState.read(connection) else { return nil }
        let deferred = try DeferredCommandTable.read(connection).with(parts: try CrossShardTransactionTable.read(connection))
        let isCurrent = try Schema.checkCompatibility(connection, .table) == DatabaseKind.table.migrations.count
        self.path = connection.path
        self.state = state
        self.deferredCommands = deferred
        hasCurrentSchema = isCurrent
        hasMemberList = try connection.integer("SELECT EXISTS (SELECT 1 FROM configurations)") == 1
        mayHaveExpiringKeys =
            try !isCurrent ? true : connection.integer("SELECT EXISTS (SELECT 1 FROM key_values WHERE expires_at IS NOT NULL)") == 1
        keyTransfers = try KeyTransfers(KeyTransferTable.read(connection))
    }

    /// Whether the file has a write-ahead log. If not, no node uses it, and it can be read as immutable.
    package var hasWAL: Bool { ReadOnlyAccess.hasWAL(path) }
    package var owner: ReplicaOwner { state.owner }
    package var appliedUpTo: Slot { state.appliedUpTo }
    package var lastAppliedStamp: Stamp { state.lastAppliedStamp }
    package var keyCount: UInt64 { state.keyCount }
    package var largestRowID: UInt64 { state.largestRowID }
    /// The slot of the oldest command that is not fully applied, because it is applied in steps or waits for another. Nil if there is none.
    package var oldestUnfinishedCommandSlot: Slot? { deferredCommands.firstSlot.map { Slot($0) } }
    /// The open transactions across shards in which this shard is a participant.
    package var openTransactions: [OpenTransaction] { deferredCommands.parts.all.map(\.open) }
    /// Whether the file has rows that `FLUSHDB` or `FLUSHALL` has already hidden from clients, but has not deleted yet.
    package var hasUnfinishedFlushCommand: Bool { !deferredCommands.flushedRows.isEmpty }

    /// Whether this key may still be changed by a logged command that is not fully applied, or by an open transaction.
    package func mayHaveUnfinishedWrite(_ key: [UInt8]) -> Bool { hasUnfinishedFlushCommand || deferredCommands.write(key) }

    package func sessions() throws(StorageError) -> [SessionRecord] {
        try read { (connection) throws(StorageError) in try SessionTable.read(connection) }
    }

    /// Returns the record of which logged commands failed when they were applied. The file has to have the current schema.
    package func refusedCommands() throws(StorageError) -> RefusedCommandTable {
        var refusals = try read { (connection) throws(StorageError) in try RefusedCommandTable(connection) }
        addDeferredCommandRefusals(to: &refusals)
        return refusals
    }

    package func addDeferredCommandRefusals(to refusals: inout RefusedCommandTable) {
        for (slot, refusal) in deferredCommands.unreportedRefusals { refusals.add(refusal, at: Slot(slot)) }
    }

    /// Throws if any page or row is damaged.
    package func verifyAllRows() throws(StorageError) {
        if let problem = try integrityProblems().first { throw .damaged(path, problem) }
    }

    func integrityProblems() throws(StorageError) -> [String] {
        try read { (connection) throws(StorageError) in try TableIntegrityCheck.problems(of: connection) }
    }

    /// The lowest key and the highest one. Empty if the file has no keys.
    package func lowestAndHighestKey() throws(StorageError) -> [[UInt8]] {
        try [firstKeyValueRow("key >= ?1 ORDER BY key", []), firstKeyValueRow("key >= ?1 ORDER BY key DESC", [])].compactMap { $0?.key }
    }

    /// Returns any key that lies in one of these ranges, or nil if there is none.
    func anyKey(in ranges: [KeyBounds]) throws(StorageError) -> [UInt8]? {
        for range in ranges {
            if let key = try firstKeyValueRow("key >= ?1 ORDER BY key", range.lower)?.key, range.contains(key) { return key }
        }
        return nil
    }

    /// Returns the value of a string key, or nil if the key does not exist.
    func value(of key: [UInt8]) throws(StorageError) -> [UInt8]? { try firstKeyValueRow("key = ?1", key)?.value }

    private func firstKeyValueRow(_ condition: String, _ key: [UInt8]) throws(StorageError) -> (key: [UInt8], value: [UInt8])? {
        try read { (connection) throws(StorageError) in
            let row = try connection.prepare("SELECT \(ReadStatements.columnsToVerifyChecksum) FROM key_values WHERE \(condition) LIMIT 1")
            return try row.binding(key, at: 1) { () throws(StorageError) -> (key: [UInt8], value: [UInt8])? in
                guard try row.step() else { return nil }
                _ = try ReadStatements.verifyChecksum(row)
                return (row.bytes(1), row.bytes(6))
            }
        }
    }

    private func read<Result>(_ body: (borrowing Connection) throws(StorageError) -> Result) throws(StorageError) -> Result {
        guard let result = try ReadOnlyAccess.withConnection(path, .table, body) else { throw Self.missingFileError(path) }
        return result
    }

    private static func missingFileError(_ path: String) -> StorageError { .damaged(path, "it is missing or empty") }
}
