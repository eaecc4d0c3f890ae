import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Writes, reads and verifies the rows of the ledger's `log_rows`. Each row holds one log entry and its checksum.
enum LogRow {
    /// The columns that hold a log entry. The SQL view `log` has the same ones.
    static let columns = "slot, ballot_round, ballot_node, stamp, kind, payload, checksum"

    /// The SQL that writes a log entry. The column `place` is the row id, so this overwrites any row with that id. Overwriting with a row
    /// of the same size is cheap, since SQLite allocates no page for it.
    static let upsertSQL = "INSERT OR REPLACE INTO log_rows (\(columns), place) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)"

    /// The SQL that reads all rows from a given row id on. It has no upper bound on purpose: a row that is out of order shows that the file
    /// is damaged, and a bound could filter that row out.
    static let selectSQL = "SELECT \(columns), place FROM log_rows WHERE place >= ?1 ORDER BY place"

    static let deleteIfPayloadIsLongSQL = "DELETE FROM log_rows WHERE place = ?1 AND length(payload) >= ?2"

    static func upsert(_ slotted: SlottedEntry, at place: Int64, with statement: borrowing Statement) throws(StorageError) {
        let entry = slotted.entry
        invariant(slotted.slot > .none, "the log begins at slot 1")
        try statement.bind(slotted.slot.rawValue, at: 1)
        try statement.bind(entry.ballot.round, at: 2)
        try statement.bind(Int64(entry.ballot.node.rawValue), at: 3)
        try statement.bind(entry.stamp.rawValue, at: 4)
        try statement.bind(Int64(entry.content.kind), at: 5)
        try statement.bind(entry.checksum(at: slotted.slot), at: 7)
        try statement.bind(place, at: 8)
        let payload = entry.content.payload
        try payload.span.withUnsafeBytes { (bytes) throws(StorageError) in
            try statement.bind(bytes, at: 6)
            try statement.run()
        }
    }

    /// Decodes the current row of a query for `columns`. Returns nil if the row is damaged.
    static func decodeEntry(_ row: borrowing Statement) -> SlottedEntry? {
        decodeEntry(payload: row.bytes(5)) { row.unsigned($0) }
    }

    /// Decodes an entry, or returns nil if it fails its checksum. `number` returns the integer at the given index of `columns`.
    static func decodeEntry(payload: [UInt8], number: (Int32) -> UInt64) -> SlottedEntry? {
        let slot = Slot(number(0))
        guard let node = UInt16(exactly: number(2)), let kind = UInt8(exactly: number(4)),
            let content = Entry.Content(kind: kind, payload: payload)
        else { return nil }
        let entry = Entry(
            ballot: Ballot(round: number(1), node: NodeID(rawValue: node)), stamp: Stamp(rawValue: number(3)), content: content)
        return entry.checksum(at: slot) == number(6) ? SlottedEntry(slot: slot, entry: entry) : nil
    }
}
