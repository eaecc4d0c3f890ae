import DecreeRows
import DecreeSQLite
import DecreeShardState

/// The SQL table `key_transfers`: the ranges of keys that are moving to or from this shard. There are few, so each change rewrites all of
/// them.
enum KeyTransferTable: AuxiliaryStateTable {
    static let damageMessage: String = "the row of a transfer of keys does not match its checksum"

    static func write(_ transfers: [KeyTransfer], _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("DELETE FROM key_transfers")
        let insert = try connection.prepare(
            """
            INSERT INTO key_transfers (receiver, first_key, stage, attempt, slots_before, checksum, copy, end_key)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
            """)
        for transfer in transfers {
            // A range without an upper bound leaves `end_key` unbound, which stores NULL.
            try transfer.keys.upper?.bind(to: insert, at: 8)
            try insert.run(
                with: transfer.link.number, transfer.keys.lower, Int64(transfer.stage.rawValue), transfer.attempt, transfer.sourceSlotCount,
                RowChecksum.of(transfer), transfer.copy.bytes)
        }
    }

    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> [KeyTransfer]? {
        guard try connection.hasTable("key_transfers") else { return [] }
        // A backup from an earlier release may lack the column `copy`.
        let hasCopy = try connection.integer("SELECT count(*) FROM pragma_table_info('key_transfers') WHERE name = 'copy'") == 1
        let select =
            "SELECT receiver, first_key, end_key, stage, attempt, slots_before, checksum, \(hasCopy ? "copy" : "NULL") FROM key_transfers"
        return try connection.rowsIfAllValid(select) { row in
            guard let stage = KeyTransfer.Stage(rawValue: UInt8(clamping: row.integer(3))),
                let link = KeyTransfer.Link(number: row.integer(0)),
                let copy = row.isNull(7) ? KeyTransfer.CopyCounts() : try? KeyTransfer.CopyCounts(bytes: row.bytes(7))
            else { return nil }
            let keys = KeyBounds(lower: row.bytes(1), upper: row.isNull(2) ? nil : row.bytes(2))
            let transfer = KeyTransfer(
                link, keys: keys, attempt: row.unsigned(4), stage: stage, sourceSlotCount: row.unsigned(5), copy: copy)
            return RowChecksum.of(transfer) == row.unsigned(6) ? transfer : nil
        }
    }
}
