import DecreePaxos
import DecreeSQLite

/// Errors for damage that Decree's own checks find, and SQLite does not notice.
extension StorageError {
    static func soleReplicaDamaged(_ problem: String, inReplica directory: String) -> StorageError {
        let advice = rescueAdvice(forReplica: directory)
        return StorageError(.damaged, "\(problem); the log can't rebuild this table, and the shard has no other replica: \(advice)")
    }

    static func ledgerFileMissing(_ path: String) -> StorageError { .ledgerLostData(path, "it is missing or empty") }

    static func undecidedRowDamaged(_ path: String, at slot: Slot) -> StorageError {
        .ledgerDamaged(path, "the log's row at slot \(slot) does not match its checksum: it may have been accepted")
    }

    /// The error for a log that ends before the slot that the table has applied. Entries are synced in the log before they are applied, so
    /// that ledger has lost synced data, and perhaps a promise with it.
    static func ledgerBehindTable(_ path: String, lastSlot: Slot, than table: String, at slot: Slot) -> StorageError {
        .ledgerLostData(path, "it has lost what it had synced: its log ends at slot \(lastSlot), and \(table) stands at slot \(slot)")
    }

    static func damagedRow(id: UInt64, of table: String, in path: String) -> StorageError {
        StorageError(.damaged, "\(path) is damaged: \(checksumMismatchMessage(id: id, of: table))")
    }

    static func checksumMismatchMessage(id: UInt64, of table: String) -> String {
        "the row with id \(id) of \(table) does not match its checksum"
    }

    static func missingRow(id: UInt64, of table: String, in path: String) -> StorageError {
        StorageError(.damaged, "\(path) is damaged: the row with id \(id) of \(table) is not there")
    }

    /// Unwraps the `StorageError` of a failed table read, which reaches the caller through a command's code as `any Error`. Any other error
    /// becomes a `StorageError` of the kind `other`.
    init(reading error: any Error, path: String) { self = error as? StorageError ?? StorageError(.other, "\(path): \(error)") }
}
