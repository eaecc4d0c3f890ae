import DecreeShardState

/// Ends a transfer's pass over a shard's rows at the last row that existed when the pass began. Otherwise the pass might never end, since
/// clients may add rows faster than it advances. It needs no later row: those have keys that do not move, or are copied as changes.
final class RowPass {
    private final class LastRow {
        var id: UInt64?
        var isQueryInFlight: Bool = false
    }

    private static let beyondAllRows = UInt64(Int64.max)

    private var end = LastRow()

    /// Returns the row id after which the next page begins: `id`, or one beyond all rows once the pass has reached its end. An `id` of 0
    /// begins a new pass. `read` queries the shard whose rows these are.
    func position(after id: UInt64, _ read: (Query, @escaping TransferAccess.Completion) -> Void) -> UInt64 {
        if id == 0 { end = LastRow() }
        if let last = end.id { return id < last ? id : Self.beyondAllRows }
        guard id > 0, !end.isQueryInFlight else { return id }
        end.isQueryInFlight = true
        // Get the largest row id from a read of no keys. Unlike `Query.keySet`, that waits for no lock.
        read(.part(PartRead())) { [end] reply in
            end.id = reply.outcome.flatMap { PartAnswer($0, to: PartRead()) }?.moment.largestID
            end.isQueryInFlight = false
        }
        return id
    }
}
