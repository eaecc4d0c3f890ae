import DecreeShardState

/// Ends a scan of a shard's rows, for a split or merge, at the last row that existed when the scan began. Otherwise the scan might never
/// end, since clients may add rows faster than it advances. Later rows can be skipped: their keys do not move, or are copied as changed
/// keys.
final class RowScanLimit {
    private final class LastRowLookup {
        var lastRowID: UInt64?
        var isQueryInFlight: Bool = false
    }

    private static let rowIDBeyondAllRows = UInt64(Int64.max)

    private var lastRowLookup = LastRowLookup()

    /// Returns the row ID after which the scan's next page begins: `id`, or an ID beyond all rows once the scan has reached its limit. An
    /// `id` of 0 begins a new scan. `read` queries the shard that is scanned.
    func nextScanCursor(after id: UInt64, _ read: (Query, @escaping KeyMoveOperations.Completion) -> Void) -> UInt64 {
        if id == 0 { lastRowLookup = LastRowLookup() }
        if let last = lastRowLookup.lastRowID { return id < last ? id : Self.rowIDBeyondAllRows }
        guard id > 0, !lastRowLookup.isQueryInFlight else { return id }
        lastRowLookup.isQueryInFlight = true
        // Send a read of no keys, only to get the largest row ID from its answer. `Query.keySet` returns that too, but waits for locks.
        read(.part(ParticipantRead())) { [lastRowLookup] reply in
            lastRowLookup.lastRowID = reply.outcome.flatMap { ParticipantAnswer($0, to: ParticipantRead()) }?.readPoint.largestID
            lastRowLookup.isQueryInFlight = false
        }
        return id
    }
}
