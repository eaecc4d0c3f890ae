import DecreeRows

/// The current rows of the keys that were used lately. The cache is write-through, so a cache hit needs no other look-up. A hit reads one bucket
/// and one allocation: waiting for memory is the largest part of a pipelined read.
///
/// It evicts by the clock algorithm: a hand sweeps the keys, and drops those that were not used since its last pass.
final class RowCache {
    /// An odd step reaches every bucket. With a step of 1, the buckets ahead of the hand would fill up, and look-ups there would get long.
    private static let handStep: Int = 0x9E37_79B1

    private var rows: KeyIndex<CachedRow> = KeyIndex()
    private var hand: Int = 0
    private(set) var byteCount: Int = 0
    private var bytesMax: Int

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Nil for a cache miss. The result is current until the next `put`.
    subscript(key: HashedKey) -> CachedRow? {
        guard let cached = find(key)?.item else { return nil }
        if !cached.header.isUsed { cached.header.isUsed = true }
        return cached
    }

    func put(_ row: HeldRow?, at key: HashedKey) {
        let found: (bucket: Int, item: CachedRow)? = find(key)
        // One long value must not evict all others.
        guard row?.value.count ?? 0 <= max(bytesMax / 4, 1 << 20) else { return found.map { remove($1, at: $0) } ?? () }
        var cached: CachedRow
        if let (bucket, earlier) = found {
            byteCount -= earlier.byteCount
            cached = earlier
            if !earlier.replace(with: row) {
                cached = CachedRow.make(row, at: key)
                cached.header.isUsed = earlier.header.isUsed
                rows.replace(at: bucket, with: cached)
            }
        } else {
            cached = CachedRow.make(row, at: key)
            rows.insert(cached, hash: key.hash)
        }
        byteCount += cached.byteCount
        while byteCount > bytesMax { moveHand() }
    }

    func forget(_ key: HashedKey) { if let (bucket, cached) = find(key) { remove(cached, at: bucket) } }

    func fit(bytesMax: Int) {
        self.bytesMax = bytesMax
        // Dropping all rows is quicker than evicting nearly all.
        if byteCount / 16 > bytesMax { removeAll() }
        while byteCount > bytesMax { moveHand() }
    }

    func removeAll() {
        rows = KeyIndex()
        byteCount = 0
    }

    @inline(__always) private func find(_ key: HashedKey) -> (bucket: Int, item: CachedRow)? { rows.find(key.hash) { $0.has(key) } }

    private func moveHand() {
        hand = (hand + Self.handStep) & (rows.bucketCount - 1)
        if let cached = rows[hand], !exchange(&cached.header.isUsed, with: false) { remove(cached, at: hand) }
    }

    private func remove(_ cached: CachedRow, at bucket: Int) {
        byteCount -= cached.byteCount
        rows.remove(at: bucket)
    }
}
