/// A hash table for items that contain, or refer to, their own keys. The caller supplies the hashes and compares the keys.
///
/// It uses open addressing with linear probing (Knuth, The Art of Computer Programming, volume 3, §6.4). A bucket holds its key's hash, so
/// a look-up of a missing key reads no other keys. Swift's `Dictionary`, with arrays as keys, would follow a pointer for each key that it
/// probes.
package struct KeyIndex<Item> {
    fileprivate struct Bucket {
        var hash: UInt32 = 0
        var item: Item?
    }

    private static var bucketCountMin: Int { 16 }

    private var buckets: [Bucket] = []
    private var count: Int = 0

    package init() {}

    /// The number of buckets, which is a power of two, or 0.
    package var bucketCount: Int { buckets.count }

    /// The item in a bucket, or nil if that is empty. An item stays in its bucket until the next `insert` or `remove`.
    package subscript(bucket: Int) -> Item? { buckets[bucket].item }

    func hash(at bucket: Int) -> UInt32 { buckets[bucket].hash }

    /// Returns the first item with this hash for which `isKey` returns true, and its bucket.
    @inline(__always) package func find(_ hash: UInt32, where isKey: (Item) -> Bool) -> (bucket: Int, item: Item)? {
        guard !buckets.isEmpty else { return nil }
        var index = Int(hash) & (buckets.count - 1)
        while case .some = buckets[index].item {
            if buckets[index].hash == hash, let item = buckets[index].item, isKey(item) { return (index, item) }
            index = (index + 1) & (buckets.count - 1)
        }
        return nil
    }

    @inline(__always) func prefetchBucket(of hash: UInt32) {
        if !buckets.isEmpty { CPUPrefetch.prefetchElement(Int(hash) & (buckets.count - 1), of: buckets) }
    }

    /// Returns the first bucket with this hash, for prefetching. It compares no keys, so the bucket may be another key's.
    @inline(__always) func firstBucketWithHash(of hash: UInt32) -> Int? {
        guard !buckets.isEmpty else { return nil }
        var index = Int(hash) & (buckets.count - 1)
        while case .some = buckets[index].item {
            if buckets[index].hash == hash { return index }
            index = (index + 1) & (buckets.count - 1)
        }
        return nil
    }

    /// Adds an item. The index must not have one with the same key yet.
    package mutating func insert(_ item: Item, hash: UInt32) {
        count += 1
        if 2 * count > buckets.count { resize(to: max(Self.bucketCountMin, 2 * buckets.count)) }
        putInFreeBucket(Bucket(hash: hash, item: item))
    }

    /// Replaces the item in a bucket. The new item has to have the same key.
    package mutating func replace(at bucket: Int, with item: Item) { buckets[bucket].item = item }

    package mutating func remove(at bucket: Int) {
        count -= 1
        // A look-up stops at an empty bucket. So move back each later item whose probe sequence crosses the gap, or it would be lost.
        let mask = buckets.count - 1
        var gap = bucket
        var index = (gap + 1) & mask
        while case .some = buckets[index].item {
            if (index - Int(buckets[index].hash)) & mask >= (index - gap) & mask {
                buckets.swapAt(gap, index)
                gap = index
            }
            index = (index + 1) & mask
        }
        buckets[gap] = Bucket()
        // Shrink a sparse index, or the eviction in `RowCache`, which sweeps the buckets, would visit mostly empty ones.
        if buckets.count > Self.bucketCountMin, 16 * count < buckets.count { resize(to: buckets.count / 2) }
    }

    private mutating func putInFreeBucket(_ bucket: Bucket) {
        var index = Int(bucket.hash) & (buckets.count - 1)
        while case .some = buckets[index].item { index = (index + 1) & (buckets.count - 1) }
        buckets[index] = bucket
    }

    private mutating func resize(to bucketCount: Int) {
        let full = buckets
        buckets = Array(repeating: Bucket(), count: bucketCount)
        for bucket in full { if case .some = bucket.item { putInFreeBucket(bucket) } }
    }
}

extension KeyIndex.Bucket: Sendable where Item: Sendable {}
extension KeyIndex: Sendable where Item: Sendable {}
