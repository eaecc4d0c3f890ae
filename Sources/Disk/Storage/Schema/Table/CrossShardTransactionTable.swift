import DecreeRows
import DecreeSQLite
import DecreeShardState

/// The SQL tables that hold this shard's records as a participant of cross-shard transactions: `transaction_parts`, `transaction_locks` and
/// `transaction_floor`.
enum CrossShardTransactionTable: AuxiliaryStateTable {
    static let damageMessage: String = "the row of a transaction across shards does not match its checksum"

    /// The most rows that one transaction gets in the SQL table `transaction_locks`. That table is only for people who query the file, so
    /// it need not list every lock.
    private static let listedLocksPerTransactionMax: Int = 10_000

    static func write(_ changes: TransactionParts.Changes, _ connection: borrowing Connection) throws(StorageError) {
        if let floor = changes.floor {
            let put = try connection.prepare("INSERT OR REPLACE INTO transaction_floor (id, number, checksum) VALUES (1, ?1, ?2)")
            try put.run(with: floor, RowChecksum.of(transactionNumberFloor: floor))
        }
        guard !changes.parts.isEmpty else { return }
        let remove = try connection.prepare("DELETE FROM transaction_parts WHERE id = ?1")
        let unlock = try connection.prepare("DELETE FROM transaction_locks WHERE id = ?1")
        let lock = try connection.prepare("INSERT INTO transaction_locks (id, mode, key) VALUES (?1, ?2, iif(?3, ?4, NULL))")
        let put = try connection.prepare(
            "INSERT INTO transaction_parts (id, state, slot, time, participants, checksum, bytes) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")
        for (id, part) in changes.parts {
            let name = id.description
            try remove.run(with: name)
            try unlock.run(with: name)
            guard let part else { continue }
            let open = part.open
            let bytes = part.bytes
            let participants = open.participants.map(\.shard).joined(separator: " ")
            try put.binding(bytes, at: 7) { () throws(StorageError) in
                try put.run(with: name, "\(open.state)", open.slot, part.time, participants, RowChecksum.of(transactionRecord: bytes))
            }
            for (key, isExclusive) in open.locks.locks.prefix(listedLocksPerTransactionMax) {
                try lock.run(with: name, isExclusive ? "write" : "read", Int64(key == nil ? 0 : 1), key ?? [])
            }
        }
    }

    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> TransactionParts? {
        guard try connection.hasTable("transaction_parts") else { return TransactionParts() }
        let parts: [TransactionPart]? = try connection.rowsIfAllValid("SELECT checksum, bytes FROM transaction_parts") { row in
            let bytes = row.bytes(1)
            return RowChecksum.of(transactionRecord: bytes) == row.unsigned(0) ? try? TransactionPart(bytes: bytes) : nil
        }
        let floors: [UInt64]? = try connection.rowsIfAllValid("SELECT checksum, number FROM transaction_floor") { row in
            RowChecksum.of(transactionNumberFloor: row.unsigned(1)) == row.unsigned(0) ? row.unsigned(1) : nil
        }
        guard let parts, let floors else { return nil }
        return TransactionParts(parts, floor: floors.first ?? 0)
    }
}
