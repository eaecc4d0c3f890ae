import DecreeRows
import DecreeShardState

/// The writes that `CLIENT TRACKING … NOLOOP` clients have sent, kept until the shard reports the key changes that they cause. They
/// identify the client that made a change, so that it gets no invalidation for its own write.
///
/// A change is matched to a write by comparing the commands, so an identical command from another client can be mistaken for the client's
/// own. That is safe, because the client's real write follows. If it changes the key, the client gets an invalidation then. If it does not,
/// the key already has the value that the client expects.
struct PendingNoLoopWrites {
    private static let bytesMax: Int = 16 << 20
    private static let writesPerKeyMax: Int = 1024

    private var writes: [Key: [(client: UInt64, mutation: Mutation)]] = [:]
    /// The size of all writes that were added since `writes` was last empty. Removing a write does not lower it.
    private var byteCount: Int = 0

    /// Records a write. It must be called before the write is sent, since the shard could otherwise report the key's change first. Writes
    /// beyond the size limits are dropped, with the harmless result that their clients get a needless invalidation.
    mutating func add(_ mutation: Mutation, of key: Key, by client: UInt64) {
        if writes.isEmpty || byteCount >= Self.bytesMax {
            writes = [:]
            byteCount = 0
        }
        byteCount += mutation.byteCount + 128
        if writes[key]?.count ?? 0 < Self.writesPerKeyMax { writes[key, default: []].append((client, mutation)) }
    }

    mutating func removeWrites(_ key: Key) { writes[key] = nil }

    /// Finds the recorded write that caused `changes`, and returns the id of its client. That write and the earlier ones of its key are
    /// removed. If no write matches, returns nil and removes all writes of the changed keys. A write that had no effect could otherwise be
    /// mistaken for the cause of a later change.
    mutating func takeWriterID(of changes: KeyChanges) -> UInt64? {
        guard !writes.isEmpty else { return nil }
        if changes.changes.count == 1, let key = changes.changes.first?.key, let cause = changes.cause.command as? Mutation,
            let index = writes[key]?.firstIndex(where: { $0.mutation == cause })
        {
            let client = writes[key]?[index].client
            writes[key]?.removeFirst(index + 1)
            if writes[key]?.isEmpty == true { removeWrites(key) }
            return client
        }
        for change in changes.changes { removeWrites(change.key) }
        return nil
    }
}
