import DecreeSharding

/// The shard and the row at which a scan continues, decoded from a `ScanCursor` with the present cluster map. Cursors count removed shards
/// as if they were empty and came first, so that removing a shard never lowers another shard's number. If the map changes during a scan,
/// the scan can then repeat keys, but never skips any.
struct ScanStep {
    let ordinal: Int
    /// The row id after which the page begins.
    let afterRowID: UInt64
    private let removedShardCount: Int
    private let isLastShard: Bool

    /// Returns nil if the cursor lies beyond the last shard.
    init?(at cursor: ScanCursor, in cluster: ClusterDescription) {
        removedShardCount = cluster.removedShards.count
        (ordinal, afterRowID) = cursor.ordinal < removedShardCount ? (0, 0) : (cursor.ordinal - removedShardCount, cursor.afterRowID)
        guard ordinal < cluster.shards.count else { return nil }
        isLastShard = ordinal + 1 == cluster.shards.count
    }

    /// Returns the cursor for the client's next `SCAN`. `next` is the row id at which this shard continues, or 0 if it is finished. Returns
    /// nil if the position does not fit into a cursor.
    func cursor(next: UInt64) -> UInt64? {
        if next == 0, isLastShard { return 0 }
        return ScanCursor(ordinal: removedShardCount + ordinal + (next == 0 ? 1 : 0), afterRowID: next)?.rawValue
    }
}
