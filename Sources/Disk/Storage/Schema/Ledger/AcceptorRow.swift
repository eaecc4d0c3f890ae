import DecreePaxos
import DecreeSQLite

/// The ledger's single `acceptor` row: the Paxos state that a replica has to remember besides its log entries, such as its promise.
struct AcceptorRow: Hashable {
    var promise = Ballot.zero
    var chosenUpTo = Slot.none
    /// The last slot that was compacted. Log rows up to it may still exist until they are deleted or overwritten, but nothing may rely on
    /// them.
    var compactedUpTo = Slot.none
    /// The leader's timestamp in the entry at `compactedUpTo`.
    var lastCompactedEntryStamp = Stamp.zero
    var bootstrapStage = Stage.bootstrapping
    /// Which table file is the current one: the number in its name, such as 1 for `table-000001.sqlite`.
    var tableGeneration: UInt64 = 1
    /// The checksum over the group's stored members and settings: all rows of the SQL tables `genesis`, `configurations` and
    /// `replicated_settings`.
    var membersChecksum: UInt64 = 0

    static let selectSQL = """
        SELECT promise_round, promise_node, chosen_up_to, compacted_up_to, compacted_stamp, stage, table_generation, members_checksum, checksum
        FROM acceptor
        """

    /// The SQL that inserts or replaces the row. `upsert(with:)` binds its parameters.
    static let upsertSQL = """
        INSERT OR REPLACE INTO acceptor
            (id, promise_round, promise_node, chosen_up_to, compacted_up_to, compacted_stamp, stage, table_generation, members_checksum, checksum)
        VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
        """

    static func missingRowError(_ path: String) -> StorageError { .ledgerDamaged(path, "the acceptor row, with the promise, is missing") }

    /// Returns the `acceptor` row, or nil if the ledger has none. Throws if the row is damaged: a value that the disk has changed must not
    /// be mistaken for a promise.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> AcceptorRow? {
        guard let found = try readIfIntact(connection) else { return nil }
        guard let acceptor = found else { throw .ledgerDamaged(connection.path, "the acceptor row is not what this program wrote") }
        return acceptor
    }

    /// Returns the row if it is intact, nil if there is none, and `.some(nil)` if it holds invalid values or does not match its checksum.
    private static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> AcceptorRow?? {
        let statement = try connection.prepare(AcceptorRow.selectSQL)
        guard try statement.step() else { return nil }
        guard let (acceptor, checksum) = decode(statement), LedgerChecksum.of(acceptor) == checksum else { return .some(nil) }
        return acceptor
    }

    /// Decodes a row of `selectSQL` and its stored checksum, without comparing them. Returns nil if a column holds an invalid value.
    static func decode(_ row: borrowing Statement) -> (acceptor: AcceptorRow, checksum: UInt64)? {
        guard let round = row.count(0), let node = UInt16(exactly: row.integer(1)), let chosen = row.count(2), let compacted = row.count(3),
            let stage = UInt8(exactly: row.integer(5)).flatMap(Stage.init), let generation = row.count(6)
        else { return nil }
        let acceptor = AcceptorRow(
            promise: Ballot(round: round, node: NodeID(rawValue: node)), chosenUpTo: Slot(chosen), compactedUpTo: Slot(compacted),
            lastCompactedEntryStamp: Stamp(rawValue: row.unsigned(4)), bootstrapStage: stage, tableGeneration: generation,
            membersChecksum: row.unsigned(7))
        return (acceptor, row.unsigned(8))
    }

    func upsert(with statement: borrowing Statement) throws(StorageError) {
        try statement.bind(promise.round, at: 1)
        try statement.bind(Int64(promise.node.rawValue), at: 2)
        try statement.bind(chosenUpTo.rawValue, at: 3)
        try statement.bind(compactedUpTo.rawValue, at: 4)
        try statement.bind(lastCompactedEntryStamp.rawValue, at: 5)
        try statement.bind(Int64(bootstrapStage.rawValue), at: 6)
        try statement.bind(tableGeneration, at: 7)
        try statement.bind(membersChecksum, at: 8)
        try statement.bind(LedgerChecksum.of(self), at: 9)
        try statement.run()
    }
}
