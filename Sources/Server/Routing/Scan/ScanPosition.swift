import DecreeSharding

/// The shard and the row at which a scan continues, decoded from a `ScanCursor` with the present cluster map. Cursors count removed shards
/// as if they were empty and came first, so that removing a shard never lowers another shard's number. If the map changes during a scan,
/// the scan can then repeat keys, but never skips any.
struct ScanPosition {
    let shardOrdinal: Int
    /// The row id after which the page begins.
    let afterRowID: UInt64
    private let removedShardCount: Int
    private let isLastShard: Bool

    /// Returns nil if the cursor lies beyond the last shard.
    init?(at cursor: ScanCursor, in cluster: ClusterDescription) {
        removedShardCount = cluster.removedShards.count
        (shardOrdinal, afterRowID) =
            cursor.shardOrdinal < removedShardCount ? (0, 0) : (cursor.shardOrdinal - removedShardCount, cursor.afterRowID)
        guard shardOrdinal < cluster.shards.count else { return nil }
        isLastShard = shardOrdinal + 1 == cluster.shards.count
    }

    /// Returns nil after the last shard.
    func startOfNextShard(in cluster: ClusterDescription) -> ScanPosition? {
        isLastShard ? nil : nextCursor(nextRowID: 0).flatMap { ScanPosition(at: ScanCursor(rawValue: $0), in: cluster) }
    }

    /// Returns the cursor for the client's next `SCAN`. `next` is the row id at which this shard continues, or 0 if it is finished. Returns
    /// nil if the position does not fit into a cursor.
    func nextCursor(nextRowID next: UInt64) -> UInt64? {
        if next == 0, isLastShard { return 0 }
        return ScanCursor(shardOrdinal: removedShardCount + shardOrdinal + (next == 0 ? 1 : 0), afterRowID: next)?.rawValue
    }
}
