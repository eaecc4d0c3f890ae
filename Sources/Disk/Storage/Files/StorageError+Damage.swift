import DecreePaxos
import DecreeSQLite

/// Damage that SQLite does not notice.
extension StorageError {
    static func onlyCopy(_ problem: String, inReplica directory: String) -> StorageError {
        let advice = rescueAdvice(forReplica: directory)
        return StorageError(.damaged, "\(problem); the log can't rebuild this table, and the shard has no other replica: \(advice)")
    }

    static func lostLedger(_ path: String) -> StorageError { .ledgerDamaged(path, "it is missing or empty") }

    /// Entries are synced in the log before they are applied. So a log that ends earlier has lost something, and perhaps a promise with it.
    static func olderLedger(_ path: String, lastSlot: Slot, than table: String, at slot: Slot) -> StorageError {
        .ledgerDamaged(path, "it has lost what it had synced: its log ends at slot \(lastSlot), and \(table) stands at slot \(slot)")
    }

    static func damagedRow(id: UInt64, of table: String, in path: String) -> StorageError {
        StorageError(.damaged, "\(path) is damaged: \(mismatch(id: id, of: table))")
    }

    static func mismatch(id: UInt64, of table: String) -> String { "the row with id \(id) of \(table) does not match its checksum" }

    static func missingRow(id: UInt64, of table: String, in path: String) -> StorageError {
        StorageError(.damaged, "\(path) is damaged: the row with id \(id) of \(table) is not there")
    }

    /// Commands pass the errors of a table's rows on without their type.
    init(reading error: any Error, path: String) { self = error as? StorageError ?? StorageError(.other, "\(path): \(error)") }
}
