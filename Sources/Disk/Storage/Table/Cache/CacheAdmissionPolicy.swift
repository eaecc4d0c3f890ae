/// The admission policy of a nearly full cache: an item is admitted only if it misses twice within a short time. So a scan, which reads
/// everything once, evicts nothing. This is the ghost queue of S3-FIFO (Yang and others, SOSP 2023).
struct CacheAdmissionPolicy {
    private var recentlyMissedHashes: [UInt32] = []

    /// Records a miss, and returns whether the cache should admit the item.
    mutating func admitAfterMiss(of hash: UInt32, cacheBytes: Int, bytesMax: Int) -> Bool {
        guard cacheBytes > bytesMax / 8 * 7 else { return true }
        let wanted = max(bytesMax / 1024, 16)
        if !(wanted / 2...wanted * 2).contains(recentlyMissedHashes.count) { recentlyMissedHashes = Array(repeating: 0, count: wanted) }
        return exchange(&recentlyMissedHashes[Int(hash) % recentlyMissedHashes.count], with: hash) == hash
    }
}
