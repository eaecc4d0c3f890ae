import DecreeRows
import DecreeSQLite
import DecreeShardState

/// The table's `key_transfers`. There are few, and all are written at each change.
enum TransferRows {
    static let damage: String = "the row of a transfer of keys does not match its checksum"

    static func write(_ transfers: [KeyTransfer], _ connection: borrowing Connection) throws(SQLiteError) {
        try connection.execute("DELETE FROM key_transfers")
        let insert = try connection.prepare(
            """
            INSERT INTO key_transfers (receiver, first_key, end_key, stage, attempt, slots_before, checksum, copy)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
            """)
        for transfer in transfers {
            try insert.bind(transfer.link.number, at: 1)
            try insert.bind(Int64(transfer.stage.rawValue), at: 4)
            try insert.bind(transfer.attempt, at: 5)
            try insert.bind(transfer.slotsBefore, at: 6)
            try insert.bind(RowChecksum.of(transfer), at: 7)
            try insert.binding(transfer.copy.bytes, at: 8) { () throws(SQLiteError) in
                try insert.binding(transfer.keys.lower, at: 2) { () throws(SQLiteError) in
                    // A parameter that is not bound is NULL.
                    guard let upper = transfer.keys.upper else { return try insert.run() }
                    try insert.binding(upper, at: 3) { () throws(SQLiteError) in try insert.run() }
                }
            }
        }
    }

    /// Throws if a row is damaged.
    static func read(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> KeyTransfers {
        KeyTransfers(try stored(path, else: .damaged(path, damage)) { () throws(SQLiteError) in try rows(connection) })
    }

    /// Nil if a row is damaged.
    static func rows(_ connection: borrowing Connection) throws(SQLiteError) -> [KeyTransfer]? {
        guard try connection.hasTable("key_transfers") else { return [] }
        // A backup may have the format of an earlier release.
        let hasCopy: Bool = try connection.integer("SELECT count(*) FROM pragma_table_info('key_transfers') WHERE name = 'copy'") == 1
        let select =
            "SELECT receiver, first_key, end_key, stage, attempt, slots_before, checksum, \(hasCopy ? "copy" : "NULL") FROM key_transfers"
        return try connection.checkedRows(select) { row in
            guard let stage = KeyTransfer.Stage(rawValue: UInt8(clamping: row.integer(3))),
                let link = KeyTransfer.Link(number: row.integer(0)),
                let copy = row.isNull(7) ? KeyTransfer.Copy() : try? KeyTransfer.Copy(bytes: row.bytes(7))
            else { return nil }
            let keys = KeyBounds(lower: row.bytes(1), upper: row.isNull(2) ? nil : row.bytes(2))
            let transfer = KeyTransfer(link, keys: keys, attempt: row.unsigned(4), stage: stage, slotsBefore: row.unsigned(5), copy: copy)
            return RowChecksum.of(transfer) == row.unsigned(6) ? transfer : nil
        }
    }
}
