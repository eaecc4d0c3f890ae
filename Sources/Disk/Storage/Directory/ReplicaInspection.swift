package import Paxos
import SQLite
package import ShardState

/// The contents of a replica's files, whether its node runs or not. It reads them through SQLite only, and checkpoints and deletes nothing.
package struct ReplicaInspection: Hashable, Sendable {
    package let path: String
    package let owner: ReplicaOwner
    package let identity: ReplicaIdentity
    package let promise: Ballot
    package let stage: Stage
    package let chosenUpTo: Slot
    package let compactedUpTo: Slot
    package let genesis: [Configuration.Member]
    package let configurations: [ChosenConfiguration]
    /// 0 if the log is empty.
    package let firstSlot: Slot
    package let lastSlot: Slot
    /// The last entries of the log, ascending.
    package let lastEntries: [InspectedEntry]
    /// Nil if the file is missing, or if nothing was ever applied to it.
    package private(set) var table: InspectedTable?
    private let tablePath: String

    /// `directory` is the replica's (`DIR/shard`). If the node runs, each file is read at one moment, the table a little later than the ledger.
    package init(directory: String, entriesMax: Int = 10) throws(StorageError) {
        let found = try Reading.file(ReplicaDirectory.ledgerPath(directory), .ledger) { (connection) throws(StorageError) in
            try ReplicaInspection(ledger: connection, in: directory, entriesMax: entriesMax)
        }
        guard let found, var found else {
            throw StorageError(.other, "there is no replica in \(directory): it has no ledger.sqlite, or an empty one")
        }
        let path = found.tablePath
        found.table = try Reading.file(path, .table) { (connection) throws(StorageError) in try InspectedTable(connection, path) } ?? nil
        self = found
    }

    /// Without the table. Nil if the ledger has no replica yet.
    private init?(ledger connection: borrowing Connection, in directory: String, entriesMax: Int) throws(StorageError) {
        let ledgerPath = ReplicaDirectory.ledgerPath(directory)
        let identity = try Identity.read(connection, ledgerPath)
        genesis = try Members.genesis(connection, ledgerPath)
        configurations = try Members.configurations(connection, ledgerPath)
        let acceptor = try Acceptor.read(connection, ledgerPath)
        (firstSlot, lastSlot, lastEntries) = try stored(ledgerPath) { () throws(SQLiteError) in
            let first = try connection.integer("SELECT min(slot) FROM log") ?? 0
            let last = try connection.integer("SELECT max(slot) FROM log") ?? 0
            let entries = try connection.rows("SELECT \(LogRow.columns) FROM log ORDER BY slot DESC LIMIT \(entriesMax)") {
                InspectedEntry(slot: Slot($0.unsigned(0)), entry: LogRow.entry($0)?.entry)
            }
            return (Slot(UInt64(bitPattern: first)), Slot(UInt64(bitPattern: last)), entries.reversed())
        }
        guard let identity, let acceptor else { return nil }
        path = directory
        tablePath = ReplicaDirectory.tablePath(directory, generation: acceptor.tableGeneration)
        owner = identity.owner
        self.identity = identity.replica
        promise = acceptor.promise
        stage = acceptor.stage
        chosenUpTo = acceptor.chosenUpTo
        compactedUpTo = acceptor.compactedUpTo
    }
}

package struct InspectedEntry: Hashable, Sendable {
    package let slot: Slot
    /// Nil if the row does not match its checksum.
    package let entry: Entry?
}

package struct InspectedTable: Hashable, Sendable {
    package let path: String
    package let appliedUpTo: Slot
    package let keyCount: UInt64
    package let largestID: UInt64
    package let sessions: [SessionRecord]

    fileprivate init?(_ connection: borrowing Connection, _ path: String) throws(StorageError) {
        guard let state = try TableState.read(connection, path) else { return nil }
        self.path = path
        appliedUpTo = state.appliedUpTo
        keyCount = state.keyCount
        largestID = state.largestID
        sessions = try SessionRows.read(connection, path)
    }
}
