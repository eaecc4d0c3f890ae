import DecreeRows
import DecreeShardState

/// The writes that clients with `CLIENT TRACKING … NOLOOP` have sent, and whose changes the table has not reported yet. They are kept so
/// that a client gets no invalidation for its own write.
///
/// A change is matched to a client by comparing the command that made it, so another client's equal command may be mistaken for the
/// client's own. That is safe: the client's real write follows, and its change is then reported. If it changes nothing, the key is already
/// as the client's command would have left it.
struct OwnWrites {
    private static let bytesMax: Int = 16 << 20
    private static let writesPerKeyMax: Int = 1024

    private var writes: [Key: [(client: UInt64, mutation: Mutation)]] = [:]
    /// The size of all writes that were added since `writes` was last empty. Removing a write does not lower it.
    private var byteCount: Int = 0

    /// Records a write before it is sent, so that its change can't arrive first. Beyond the limits, writes are dropped from here, and their
    /// clients then get invalidations for their own changes too.
    mutating func add(_ mutation: Mutation, of key: Key, by client: UInt64) {
        if writes.isEmpty || byteCount >= Self.bytesMax {
            writes = [:]
            byteCount = 0
        }
        byteCount += mutation.byteCount + 128
        if writes[key]?.count ?? 0 < Self.writesPerKeyMax { writes[key, default: []].append((client, mutation)) }
    }

    mutating func forget(_ key: Key) { writes[key] = nil }

    /// Returns the client whose recorded write has made this change, and removes that write and the key's earlier ones. If none matches, it
    /// forgets the writes of all changed keys: one that had no effect must not be matched with a later change.
    mutating func takeWriter(of changes: KeyChanges) -> UInt64? {
        guard !writes.isEmpty else { return nil }
        if changes.changes.count == 1, let key = changes.changes.first?.key, let cause = changes.cause.command as? Mutation,
            let index = writes[key]?.firstIndex(where: { $0.mutation == cause })
        {
            let client: UInt64? = writes[key]?[index].client
            writes[key]?.removeFirst(index + 1)
            if writes[key]?.isEmpty == true { forget(key) }
            return client
        }
        for change in changes.changes { forget(change.key) }
        return nil
    }
}
