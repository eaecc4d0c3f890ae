import DecreeCheckers
import DecreePaxos
import DecreeSQLite

/// The contents of a replica's ledger, read over a separate connection, as from a shell.
struct LedgerContents {
    let chosenUpTo: Slot
    let points: LedgerPoints
    /// The rows with a valid checksum, in slot order.
    let log: [SlottedEntry]
    /// The number of segments that have a position, and the number of free positions that still contain rows.
    let usedPositions: Int
    let stalePositions: Int

    init(path: String, vfs: String) throws {
        let ledger = try Connection(path: path, access: .readOnly, busyTimeout: 0, vfs: vfs)
        try ledger.execute("BEGIN")
        chosenUpTo = Slot(UInt64(try ledger.integer("SELECT chosen_up_to FROM acceptor") ?? 0))
        points = try LedgerPoints(ledger)
        log = try Self.log(ledger)
        usedPositions = Int(try ledger.integer("SELECT count(*) FROM log_segments") ?? 0)
        let stale = """
            SELECT count(DISTINCT place / segment_slots) FROM log_rows, log_places
            WHERE place / segment_slots NOT IN (SELECT position FROM log_segments)
            """
        stalePositions = Int(try ledger.integer(stale) ?? 0)
    }

    private static func log(_ ledger: borrowing Connection) throws -> [SlottedEntry] {
        try ledger.rows("SELECT slot, ballot_round, ballot_node, stamp, kind, payload, checksum FROM log ORDER BY slot") {
            row -> SlottedEntry? in
            guard let content = Entry.Content(kind: UInt8(row.unsigned(4)), payload: row.bytes(5)) else { return nil }
            let ballot = Ballot(round: row.unsigned(1), node: NodeID(rawValue: UInt16(row.unsigned(2))))
            let slot = Slot(row.unsigned(0))
            let entry = Entry(ballot: ballot, stamp: Stamp(rawValue: row.unsigned(3)), content: content)
            return entry.checksum(at: slot) == row.unsigned(6) ? SlottedEntry(slot: slot, entry: entry) : nil
        }.compactMap(\.self)
    }

    /// Rows in free positions are overwritten or deleted once there are no more faults, so only a few may remain.
    var staleRowsProblem: String? {
        stalePositions > max(8, 2 * usedPositions)
            ? "bounds: rows lie in \(stalePositions) free positions of the log, and \(usedPositions) are used" : nil
    }

    /// Checks that every slot up to the chosen index has a row, with the value that every other replica applied there.
    func problems(_ chosen: inout ChosenLog, of node: NodeID, mayHaveGaps: Bool) -> [String] {
        var expected = points.compactedUpTo.next
        for row in log where row.slot >= expected && row.slot <= chosenUpTo {
            if row.slot != expected, !mayHaveGaps { break }
            if let problem = chosen.note(row, appliedBy: node) { return [problem] }
            expected = row.slot.next
        }
        return expected <= chosenUpTo && !mayHaveGaps
            ? ["durability: chosen up to \(chosenUpTo), and the log has no row at slot \(expected)"] : []
    }
}
