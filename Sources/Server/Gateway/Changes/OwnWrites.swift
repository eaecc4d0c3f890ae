import DecreeRows
import DecreeShardState

/// The writes of clients with `CLIENT TRACKING … NOLOOP` whose changes have not come yet.
///
/// A change is known by the command that has made it. Another client's equal command may be taken for the client's own. The change of that one
/// follows then, and is reported. If it has none, the key is as the client's command would have left it.
struct OwnWrites {
    private static let bytesMax: Int = 16 << 20
    private static let writesOfKeyMax: Int = 1024

    private var writes: [Key: [(client: UInt64, mutation: Mutation)]] = [:]
    /// Of all that was added since it was last empty.
    private var byteCount: Int = 0

    /// Call it before the write is sent. Beyond the limits, clients are told of their own changes too.
    mutating func add(_ mutation: Mutation, of key: Key, by client: UInt64) {
        if writes.isEmpty || byteCount >= Self.bytesMax {
            writes = [:]
            byteCount = 0
        }
        byteCount += mutation.byteCount + 128
        if writes[key]?.count ?? 0 < Self.writesOfKeyMax { writes[key, default: []].append((client, mutation)) }
    }

    mutating func forget(_ key: Key) { writes[key] = nil }

    /// The client that has made this change. After any other change, a write that had no effect must not stand for a later one.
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
