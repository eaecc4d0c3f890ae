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
    package let table: InspectedTable?

    /// `directory` is the replica's (`DIR/shard`). If the node runs, each file is read at one moment, the table a little later than the ledger.
    package init(directory: String, entriesMax: Int = 10) throws(StorageError) {
        let ledgerPath = ReplicaDirectory.ledgerPath(directory)
        let ledger = try Reading.file(ledgerPath, .ledger) { (connection) throws(StorageError) in
            try Ledger(connection, ledgerPath, entriesMax: entriesMax)
        }
        guard let ledger, let identity = ledger.identity, let acceptor = ledger.acceptor else {
            throw StorageError(.other, "there is no replica in \(directory): it has no ledger.sqlite, or an empty one")
        }
        let tablePath = ReplicaDirectory.tablePath(directory, generation: acceptor.tableGeneration)
        table = try Reading.file(tablePath, .table) { (connection) throws(StorageError) in
            try InspectedTable(connection, tablePath)
        }?.flatMap { $0 }
        path = directory
        owner = identity.owner
        self.identity = identity.replica
        promise = acceptor.promise
        stage = acceptor.stage
        chosenUpTo = acceptor.chosenUpTo
        compactedUpTo = acceptor.compactedUpTo
        genesis = ledger.genesis
        configurations = ledger.configurations
        firstSlot = ledger.firstSlot
        lastSlot = ledger.lastSlot
        lastEntries = ledger.lastEntries
    }

    private struct Ledger {
        let identity: Identity?
        let acceptor: Acceptor?
        let genesis: [Configuration.Member]
        let configurations: [ChosenConfiguration]
        let firstSlot: Slot
        let lastSlot: Slot
        let lastEntries: [InspectedEntry]

        init(_ connection: borrowing Connection, _ path: String, entriesMax: Int) throws(StorageError) {
            identity = try Identity.read(connection, path)
            genesis = try Members.genesis(connection, path)
            configurations = try Members.configurations(connection, path)
            acceptor = try Acceptor.read(connection, path)
            (firstSlot, lastSlot, lastEntries) = try stored(path) { () throws(SQLiteError) in
                let first = try connection.integer("SELECT min(slot) FROM log") ?? 0
                let last = try connection.integer("SELECT max(slot) FROM log") ?? 0
                let rows = try connection.prepare("SELECT \(LogRow.columns) FROM log ORDER BY slot DESC LIMIT ?1")
                try rows.bind(Int64(entriesMax), at: 1)
                var entries: [InspectedEntry] = []
                while try rows.step() {
                    entries.append(InspectedEntry(slot: Slot(rows.unsigned(0)), entry: LogRow.entry(rows)?.entry))
                }
                return (Slot(UInt64(bitPattern: first)), Slot(UInt64(bitPattern: last)), entries.reversed())
            }
        }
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
