import DecreeSharding

/// The page of a shard at which a scan stands. Removed shards count as empty ones before all others, so that a shard's number in a cursor never
/// falls. A scan that meets a new map may then repeat keys, and skips none.
struct ScanStep {
    let ordinal: Int
    /// The row id after which the page begins.
    let after: UInt64
    private let removedCount: Int
    private let isLastShard: Bool

    /// Nil for a cursor behind the last shard.
    init?(at cursor: ScanCursor, in cluster: ClusterDescription) {
        removedCount = cluster.removedShards.count
        (ordinal, after) = cursor.ordinal < removedCount ? (0, 0) : (cursor.ordinal - removedCount, cursor.after)
        guard ordinal < cluster.shards.count else { return nil }
        isLastShard = ordinal + 1 == cluster.shards.count
    }

    /// For the client, given the row id at which the shard goes on, or 0. Nil if that does not fit.
    func cursor(next: UInt64) -> UInt64? {
        if next == 0, isLastShard { return 0 }
        return ScanCursor(ordinal: removedCount + ordinal + (next == 0 ? 1 : 0), after: next)?.rawValue
    }
}
