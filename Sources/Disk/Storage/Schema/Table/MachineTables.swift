import DecreeRows
import DecreeSQLite
import DecreeShardState

/// An SQL table with a part of the state machine. It is small, and is read whole when the file is opened.
protocol MachineTable {
    associatedtype Contents

    static var damage: String { get }
    /// Returns the table's contents, or nil if a row is damaged.
    static func rows(_ connection: borrowing Connection) throws(StorageError) -> Contents?
}

extension MachineTable {
    static func read(_ connection: borrowing Connection) throws(StorageError) -> Contents {
        guard let contents = try rows(connection) else { throw .damaged(connection.path, damage) }
        return contents
    }

    fileprivate static func problem(in connection: borrowing Connection) throws(StorageError) -> String? {
        try rows(connection) == nil ? damage : nil
    }
}

/// What the file has of the state machine, once the batch in flight is written.
struct MachineTables: Sendable {
    struct Changes: Sendable {
        let sessions: SessionChanges
        fileprivate let absentKeys: [(checksum: UInt64, version: UInt64?)]
        fileprivate let deferred: [DeferredCommands.Record]
        fileprivate let parts: TransactionParts.Changes
        /// Libraries and transfers are written whole, if any has changed.
        fileprivate let libraries: [FunctionLibrary]?
        fileprivate let transfers: [KeyTransfer]?

        /// Writes all but the sessions, whose statements the file keeps.
        func write(_ connection: borrowing Connection) throws(StorageError) {
            try AbsentKeyTable.write(absentKeys, connection)
            try DeferredTable.write(deferred, connection)
            try PartTable.write(parts, connection)
            if let libraries { try LibraryTable.write(libraries, connection) }
            if let transfers { try TransferTable.write(transfers, connection) }
        }
    }

    private var absentKeys: AbsentKeys
    private var deferred: [UInt64: UInt64]
    private var parts: TransactionParts.Written
    private var libraries: FunctionLibraries
    private var transfers: KeyTransfers

    init(_ machine: StateMachine) {
        absentKeys = machine.absentKeys
        deferred = machine.deferred.checksums
        parts = TransactionParts.Written(machine.deferred.parts)
        libraries = machine.libraries
        transfers = machine.transfers
    }

    mutating func takeChanges(of machine: inout StateMachine) -> Changes {
        Changes(
            sessions: machine.takeSessionChanges(),
            absentKeys: machine.absentKeys.changes(since: exchange(&absentKeys, with: machine.absentKeys)),
            deferred: machine.deferred.takeChanges(since: &deferred), parts: machine.deferred.parts.takeChanges(since: &parts),
            libraries: exchange(&libraries, with: machine.libraries) == machine.libraries ? nil : machine.libraries.all,
            transfers: exchange(&transfers, with: machine.transfers) == machine.transfers ? nil : machine.transfers.all)
    }

    /// The SQL for `state.machine_hash`. It adds 40 bits of each checksum, since SQLite refuses a sum that overflows. This is part of
    /// the disk format.
    static let hash: String = [
        "sessions", "absent_keys", "deferred", "transaction_parts", "transaction_floor", "function_libraries", "key_transfers",
    ].map { "(SELECT ifnull(sum(checksum >> 24), 0) FROM \($0))" }.joined(separator: " + ")

    /// Each change of these tables outside of a batch ends with this.
    static func writeHash(_ connection: borrowing Connection) throws(StorageError) {
        if try hasHash(connection) { try connection.execute("UPDATE state SET machine_hash = \(hash)") }
    }

    private static func hasHash(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        try connection.integer("SELECT count(*) FROM pragma_table_info('state') WHERE name = 'machine_hash'") == 1
    }

    static func problems(in connection: borrowing Connection) throws(StorageError) -> [String] {
        let problems = try [
            AbsentKeyTable.problem(in: connection), DeferredTable.problem(in: connection), PartTable.problem(in: connection),
            LibraryTable.problem(in: connection), TransferTable.problem(in: connection),
        ].compactMap(\.self)
        guard problems.isEmpty, try hasHash(connection) else { return problems }
        let isCurrent = try connection.integer("SELECT machine_hash = \(hash) FROM state") == 1
        return isCurrent ? [] : ["its sessions, libraries or open commands are not those that its state sums up"]
    }
}
