import DecreeRows
import DequeModule

/// Caches the current rows of recently used keys. Writes update it too, so a cache hit needs no other look-up. A hit touches only one
/// bucket and one allocation, because waiting for memory is the largest cost of a pipelined read.
///
/// It evicts by the clock algorithm: a hand sweeps the keys, and drops those that were not used since its last pass.
final class RowCache {
    /// The stride, in buckets, of the CLOCK eviction sweep. Any odd stride visits every bucket. With a stride of 1, the buckets ahead of
    /// the sweep would fill up, and their probe sequences would get long.
    private static let evictionHandStep: Int = 0x9E37_79B1
    /// How much of a cached row is prefetched: enough for its header, a short key, and the start of its value.
    private static let prefetchedBytesPerRow = 192

    private var rows = KeyIndex<CachedRow>()
    private var evictionHand: Int = 0
    private(set) var byteCount: Int = 0
    private var bytesMax: Int
    var rowIDHints = RowIDHints()
    private var admissionPolicy = CacheAdmissionPolicy()
    /// The rows that are cached only briefly because the admission policy (`CacheAdmissionPolicy`) has refused them, oldest first.
    private var rowsToEvictSoon: Deque<(hash: UInt32, byteCount: Int)> = []
    private var unadmittedRowBytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// The key's cached row, or nil for a cache miss. The result is valid only until the next `put`, which may overwrite it in place.
    @inline(__always) subscript(key: HashedKey) -> CachedRow? {
        guard let cached = find(key)?.item else { return nil }
        if !cached.header.isRecentlyUsed { cached.header.isRecentlyUsed = true }
        return cached
    }

    func prefetchIntoCPUCache(_ hashes: [UInt32]) {
        for hash in hashes { rows.prefetchBucket(of: hash) }
        for hash in hashes {
            guard let bucket = rows.firstBucketWithHash(of: hash) else { continue }
            CPUPrefetch.bytes(at: unsafeBitCast(rows[bucket], to: UnsafeRawPointer?.self), count: Self.prefetchedBytesPerRow)
        }
    }

    func put(_ row: InMemoryRow?, at key: HashedKey) {
        let found = find(key)
        // Don't cache a very long value, which would evict all others. Remove the key's outdated row instead.
        guard row?.value.count ?? 0 <= max(bytesMax / 4, 1 << 20) else { return found.map { remove($1, at: $0) } ?? () }
        var cached: CachedRow
        if let (bucket, earlier) = found {
            byteCount -= earlier.byteCount
            cached = earlier
            if !earlier.overwriteIfSameSize(with: row) {
                cached = CachedRow.make(row, at: key)
                cached.header.isRecentlyUsed = earlier.header.isRecentlyUsed
                rows.replace(at: bucket, with: cached)
            }
        } else {
            cached = CachedRow.make(row, at: key)
            rows.insert(cached, hash: key.hash)
        }
        byteCount += cached.byteCount
        while byteCount > bytesMax { advanceEvictionHand() }
    }

    /// Caches a row that was read from the file after a miss. If the admission policy (`CacheAdmissionPolicy`) refuses the row, it is still
    /// cached briefly, since the same command may ask for it again.
    func addAfterMiss(_ row: InMemoryRow?, at key: HashedKey) {
        guard bytesMax > 0 else { return }
        let isAdmitted = admissionPolicy.admitAfterMiss(of: key.hash, cacheBytes: byteCount, bytesMax: bytesMax)
        while unadmittedRowBytes > min(bytesMax / 16, 1 << 20), let oldest = rowsToEvictSoon.popFirst() {
            unadmittedRowBytes -= oldest.byteCount
            if let (bucket, cached) = rows.find(oldest.hash, where: { $0.header.wasRefusedAdmission }) { evict(cached, at: bucket) }
        }
        put(row, at: key)
        guard !isAdmitted, let cached = find(key)?.item else { return }
        cached.header.wasRefusedAdmission = true
        rowsToEvictSoon.append((key.hash, cached.byteCount))
        unadmittedRowBytes += cached.byteCount
    }

    func forget(_ key: HashedKey) { if let (bucket, cached) = find(key) { remove(cached, at: bucket) } }

    func resize(bytesMax: Int) {
        self.bytesMax = bytesMax
        // Dropping all rows is quicker than evicting nearly all.
        if byteCount / 16 > bytesMax { removeAll() }
        while byteCount > bytesMax { advanceEvictionHand() }
    }

    func removeAll() {
        rows = KeyIndex()
        byteCount = 0
    }

    @inline(__always) private func find(_ key: HashedKey) -> (bucket: Int, item: CachedRow)? { rows.find(key.hash) { $0.hasKey(key) } }

    private func advanceEvictionHand() {
        evictionHand = (evictionHand + Self.evictionHandStep) & (rows.bucketCount - 1)
        if let cached = rows[evictionHand], !exchange(&cached.header.isRecentlyUsed, with: false) { evict(cached, at: evictionHand) }
    }

    private func evict(_ cached: CachedRow, at bucket: Int) {
        if cached.header.keyExists { rowIDHints.remember(cached.header.rowID, of: rows.hash(at: bucket)) }
        remove(cached, at: bucket)
    }

    private func remove(_ cached: CachedRow, at bucket: Int) {
        byteCount -= cached.byteCount
        rows.remove(at: bucket)
    }
}
