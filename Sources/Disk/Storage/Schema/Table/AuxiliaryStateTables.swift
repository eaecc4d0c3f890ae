import DecreeRows
import DecreeSQLite
import DecreeShardState

/// A small SQL table with replicated state other than keys, such as function libraries. It is read whole when the file is opened.
protocol AuxiliaryStateTable {
    associatedtype Contents

    static var damageMessage: String { get }
    /// Returns the table's contents, or nil if a row is damaged.
    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> Contents?
}

extension AuxiliaryStateTable {
    static func read(_ connection: borrowing Connection) throws(StorageError) -> Contents {
        guard let contents = try readIfIntact(connection) else { throw .damaged(connection.path, damageMessage) }
        return contents
    }

    fileprivate static func findDamage(in connection: borrowing Connection) throws(StorageError) -> String? {
        try readIfIntact(connection) == nil ? damageMessage : nil
    }
}

/// Tracks the small SQL tables with replicated state other than keys, such as sessions and function libraries. It remembers their contents
/// as of the last batch of writes, so that the next batch writes only the differences.
struct AuxiliaryStateTables: Sendable {
    struct Changes: Sendable {
        let sessions: SessionChanges
        fileprivate let watchedAbsentKeys: [(checksum: UInt64, version: UInt64?)]
        fileprivate let deferredCommands: [DeferredCommands.Record]
        fileprivate let crossShardTransactions: TransactionParts.Changes
        /// All function libraries, or nil if none has changed. Any change rewrites the whole list, and the same holds for `transfers`.
        fileprivate let libraries: [FunctionLibrary]?
        fileprivate let transfers: [KeyTransfer]?

        /// Writes all changes except those of the sessions, which `SessionTable` writes with its cached prepared statements.
        func write(_ connection: borrowing Connection) throws(StorageError) {
            try WatchedAbsentKeyTable.write(watchedAbsentKeys, connection)
            try DeferredCommandTable.write(deferredCommands, connection)
            try CrossShardTransactionTable.write(crossShardTransactions, connection)
            if let libraries { try FunctionLibraryTable.write(libraries, connection) }
            if let transfers { try KeyTransferTable.write(transfers, connection) }
        }
    }

    private var watchedAbsentKeys: AbsentKeys
    private var deferredCommandChecksums: [UInt64: UInt64]
    private var crossShardTransactions: TransactionParts.PersistedState
    private var functionLibraries: FunctionLibraries
    private var keyTransfers: KeyTransfers

    init(_ machine: StateMachine) {
        watchedAbsentKeys = machine.absentKeys
        deferredCommandChecksums = machine.deferred.checksums
        crossShardTransactions = TransactionParts.PersistedState(machine.deferred.parts)
        functionLibraries = machine.libraries
        keyTransfers = machine.transfers
    }

    mutating func takeChanges(of machine: inout StateMachine) -> Changes {
        Changes(
            sessions: machine.takeSessionChanges(),
            watchedAbsentKeys: machine.absentKeys.changes(since: exchange(&watchedAbsentKeys, with: machine.absentKeys)),
            deferredCommands: machine.deferred.takeChanges(since: &deferredCommandChecksums),
            crossShardTransactions: machine.deferred.parts.takeChanges(since: &crossShardTransactions),
            libraries: exchange(&functionLibraries, with: machine.libraries) == machine.libraries ? nil : machine.libraries.all,
            transfers: exchange(&keyTransfers, with: machine.transfers) == machine.transfers ? nil : machine.transfers.all)
    }

    /// The SQL expression for `state.machine_hash`: the sum of the row checksums in the SQL tables listed below. It adds only the upper 40
    /// bits of each, since SQLite refuses a sum that overflows. This is part of the disk format.
    static let combinedChecksumSQL: String = [
        "sessions", "absent_keys", "deferred", "transaction_parts", "transaction_floor", "function_libraries", "key_transfers",
    ].map { "(SELECT ifnull(sum(checksum >> 24), 0) FROM \($0))" }.joined(separator: " + ")

    /// Recomputes `state.machine_hash`, the combined checksum of the replicated state other than keys, if the file has that column. A
    /// regular batch of writes updates it already. Any other code that changes this state must call this afterwards.
    static func updateCombinedChecksum(_ connection: borrowing Connection) throws(StorageError) {
        if try hasCombinedChecksumColumn(connection) { try connection.execute("UPDATE state SET machine_hash = \(combinedChecksumSQL)") }
    }

    private static func hasCombinedChecksumColumn(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        try connection.integer("SELECT count(*) FROM pragma_table_info('state') WHERE name = 'machine_hash'") == 1
    }

    static func damageMessages(in connection: borrowing Connection) throws(StorageError) -> [String] {
        let problems = try [
            WatchedAbsentKeyTable.findDamage(in: connection), DeferredCommandTable.findDamage(in: connection),
            CrossShardTransactionTable.findDamage(in: connection),
            FunctionLibraryTable.findDamage(in: connection), KeyTransferTable.findDamage(in: connection),
        ].compactMap(\.self)
        guard problems.isEmpty, try hasCombinedChecksumColumn(connection) else { return problems }
        let isCurrent = try connection.integer("SELECT machine_hash = \(combinedChecksumSQL) FROM state") == 1
        return isCurrent ? [] : ["its sessions, libraries or open commands are not those that its state sums up"]
    }
}
