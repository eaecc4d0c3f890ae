import DecreePaxos
import DecreeSQLite

/// Reads all rows of the log in the background, a few at a time and over and over. Nothing else reads the rows that the log has dropped
/// before it overwrites them, and by then their damage can't be told from a lost acceptance.
struct LedgerScrub {
    private static let rowsPerStep: Int = 256
    private static let bytesPerStep: Int = 128 << 10
    /// This is ten minutes for a busy ledger. An idle one takes its steps more rarely.
    private static let stepsBetweenPasses: Int = 2400
    /// Longer entries are skipped, since commits would wait for them.
    private static let selectSQL: String = """
        SELECT slot, ballot_round, ballot_node, stamp, kind, iif(length(payload) <= \(bytesPerStep), payload, NULL), checksum, place
        FROM log_rows WHERE place >= ?1 ORDER BY place LIMIT \(rowsPerStep)
        """

    private var nextPlace: Int64 = 0
    private var stepsToSkip: Int = 0

    /// Throws if a page is damaged, or a row outside of the log's segments. Those who need a row of a segment check it themselves.
    mutating func step(_ connection: borrowing Connection, _ segmentMap: LogSegmentMap) throws(StorageError) {
        guard stepsToSkip == 0 else { return stepsToSkip -= 1 }
        let rows = try connection.prepare(Self.selectSQL)
        try rows.bind(nextPlace, at: 1)
        let start = nextPlace
        var byteCount = 0
        while byteCount < Self.bytesPerStep, try rows.step() {
            let place = rows.integer(7)
            let entry = LogRow.decodeEntry(rows)
            let isDropped = segmentMap.freeBlocksWithLeftoverRows.contains(place / segmentMap.slotsPerSegment)
            guard (nextPlace..<Int64.max).contains(place), entry != nil || rows.isNull(5) || !isDropped else {
                throw .ledgerDamaged(connection.path, "the log's row with id \(place) is not what was written")
            }
            nextPlace = place + 1
            byteCount += entry?.entry.byteCount ?? 0
        }
        guard nextPlace == start else { return }
        if let problem = try FileStructure.problemOfFreePages(connection) { throw .ledgerDamaged(connection.path, problem) }
        (nextPlace, stepsToSkip) = (0, Self.stepsBetweenPasses)
    }
}
