import DecreePaxos
import DecreeSQLite

/// Continually checks all rows of the log for damage in the background, a few at a time. Nothing else reads the rows of compacted entries
/// until they are overwritten, and at that point a damaged one would look like the loss of an accepted entry.
struct LedgerScrubber {
    private static let rowsPerStep: Int = 256
    private static let bytesPerStep: Int = 128 << 10
    /// The pause between two passes, in calls of `step`. That is ten minutes for a busy ledger, and longer for an idle one.
    private static let stepsBetweenPasses: Int = 2400
    /// Selects the next rows to check. It leaves out payloads above `bytesPerStep`, since reading them would delay commits.
    private static let selectSQL: String = """
        SELECT slot, ballot_round, ballot_node, stamp, kind, iif(length(payload) <= \(bytesPerStep), payload, NULL), checksum, place
        FROM log_rows WHERE place >= ?1 ORDER BY place LIMIT \(rowsPerStep)
        """

    private var nextRowID: Int64 = 0
    private var stepsToSkip: Int = 0

    /// Checks the next few rows, and throws if a page or a compacted row is damaged. Uncompacted rows are verified when they are read.
    mutating func step(_ connection: borrowing Connection, _ segmentMap: LogSegmentMap) throws(StorageError) {
        guard stepsToSkip == 0 else { return stepsToSkip -= 1 }
        let rows = try connection.prepare(Self.selectSQL)
        try rows.bind(nextRowID, at: 1)
        let start = nextRowID
        var byteCount = 0
        while byteCount < Self.bytesPerStep, try rows.step() {
            let place = rows.integer(7)
            let entry = LogRow.decodeEntry(rows)
            let isDropped = segmentMap.freeBlocksWithLeftoverRows.contains(place / segmentMap.slotsPerSegment)
            guard (nextRowID..<Int64.max).contains(place), entry != nil || rows.isNull(5) || !isDropped else {
                throw .ledgerDamaged(connection.path, "the log's row with id \(place) is not what was written")
            }
            nextRowID = place + 1
            byteCount += entry?.entry.byteCount ?? 0
        }
        guard nextRowID == start else { return }
        if let problem = try SQLiteStructureCheck.findFreelistDamage(connection) { throw .ledgerDamaged(connection.path, problem) }
        (nextRowID, stepsToSkip) = (0, Self.stepsBetweenPasses)
    }
}
