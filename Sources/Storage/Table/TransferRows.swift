import SQLite
import ShardState

/// The table's `key_transfers`. There are few, and all are written at each change.
enum TransferRows {
    static func write(_ transfers: [KeyTransfer], _ connection: borrowing Connection) throws(SQLiteError) {
        try connection.execute("DELETE FROM key_transfers")
        let insert = try connection.prepare(
            """
            INSERT INTO key_transfers (receiver, first_key, end_key, stage, attempt, slots_before, checksum)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
            """)
        for transfer in transfers {
            try insert.bind(transfer.receiver.map { Int64($0) } ?? -1, at: 1)
            try insert.bind(Int64(transfer.stage.rawValue), at: 4)
            try insert.bind(transfer.attempt, at: 5)
            try insert.bind(transfer.slotsBefore, at: 6)
            try insert.bind(RowChecksum.of(transfer), at: 7)
            try insert.binding(transfer.keys.lower, at: 2) { () throws(SQLiteError) in
                guard let upper = transfer.keys.upper else {
                    try insert.bind(UInt64?.none, at: 3)
                    return try insert.run()
                }
                try insert.binding(upper, at: 3) { () throws(SQLiteError) in try insert.run() }
            }
        }
    }

    /// Throws if a row is damaged.
    static func read(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> KeyTransfers {
        let rows = try stored(path) { () throws(SQLiteError) in try Self.rows(connection) }
        let transfers = rows.compactMap(\.self)
        guard transfers.count == rows.count else {
            throw StorageError(.damaged, "\(path): the row of a transfer of keys does not match its checksum")
        }
        return KeyTransfers(transfers)
    }

    /// Nil for a damaged row.
    static func rows(_ connection: borrowing Connection) throws(SQLiteError) -> [KeyTransfer?] {
        // A file of an older release has no such table, and may be checked before it is migrated.
        guard try connection.integer("SELECT count(*) FROM sqlite_master WHERE name = 'key_transfers'") == 1 else { return [] }
        let statement = try connection.prepare(
            "SELECT receiver, first_key, end_key, stage, attempt, slots_before, checksum, end_key IS NULL FROM key_transfers")
        var rows: [KeyTransfer?] = []
        while try statement.step() {
            let keys = KeyBounds(lower: statement.bytes(1), upper: statement.integer(7) == 1 ? nil : statement.bytes(2))
            let transfer = KeyTransfer.Stage(rawValue: UInt8(clamping: statement.integer(3))).map { stage in
                KeyTransfer(
                    receiver: UInt32(exactly: statement.integer(0)), keys: keys, attempt: statement.unsigned(4), stage: stage,
                    slotsBefore: statement.unsigned(5))
            }
            rows.append(transfer.flatMap { RowChecksum.of($0) == statement.unsigned(6) ? $0 : nil })
        }
        return rows
    }
}
