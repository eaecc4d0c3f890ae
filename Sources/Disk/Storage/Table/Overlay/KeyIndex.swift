/// Finds items by the hashes of their keys.
///
/// It uses open addressing with linear probing (Knuth, The Art of Computer Programming, volume 3, §6.4). A bucket holds its key's hash, so a look-up
/// of a missing key reads no other keys. A dictionary of arrays follows a pointer to each key that it passes.
package struct KeyIndex<Item> {
    fileprivate struct Bucket {
        var hash: UInt32 = 0
        var item: Item?
    }

    private static var bucketsMin: Int { 16 }

    private var buckets: [Bucket] = []
    private var count: Int = 0

    package init() {}

    /// A power of two, or 0.
    package var bucketCount: Int { buckets.count }

    /// Nil for an empty bucket. An item stays in its bucket until the next `insert` or `remove`.
    package subscript(bucket: Int) -> Item? { buckets[bucket].item }

    func hash(at bucket: Int) -> UInt32 { buckets[bucket].hash }

    /// `isKey` is asked about the items whose keys have this hash.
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
        if !buckets.isEmpty { Prefetch.element(Int(hash) & (buckets.count - 1), of: buckets) }
    }

    /// The first bucket with this hash, which may be another key's. It touches no item.
    @inline(__always) func likelyBucket(of hash: UInt32) -> Int? {
        guard !buckets.isEmpty else { return nil }
        var index = Int(hash) & (buckets.count - 1)
        while case .some = buckets[index].item {
            if buckets[index].hash == hash { return index }
            index = (index + 1) & (buckets.count - 1)
        }
        return nil
    }

    /// Requires that the key has no item.
    package mutating func insert(_ item: Item, hash: UInt32) {
        count += 1
        if 2 * count > buckets.count { resize(to: max(Self.bucketsMin, 2 * buckets.count)) }
        fill(Bucket(hash: hash, item: item))
    }

    /// The new item has to have the same key.
    package mutating func replace(at bucket: Int, with item: Item) { buckets[bucket].item = item }

    package mutating func remove(at bucket: Int) {
        count -= 1
        // A look-up ends at an empty bucket. So keys whose probe sequence crosses the gap move into it.
        let mask: Int = buckets.count - 1
        var gap: Int = bucket
        var index: Int = (gap + 1) & mask
        while case .some = buckets[index].item {
            if (index - Int(buckets[index].hash)) & mask >= (index - gap) & mask {
                buckets.swapAt(gap, index)
                gap = index
            }
            index = (index + 1) & mask
        }
        buckets[gap] = Bucket()
        // The index shrinks, or the cache's clock hand would pass mostly empty buckets.
        if buckets.count > Self.bucketsMin, 16 * count < buckets.count { resize(to: buckets.count / 2) }
    }

    private mutating func fill(_ bucket: Bucket) {
        var index = Int(bucket.hash) & (buckets.count - 1)
        while case .some = buckets[index].item { index = (index + 1) & (buckets.count - 1) }
        buckets[index] = bucket
    }

    private mutating func resize(to bucketCount: Int) {
        let full: [Bucket] = buckets
        buckets = Array(repeating: Bucket(), count: bucketCount)
        for bucket in full { if case .some = bucket.item { fill(bucket) } }
    }
}

extension KeyIndex.Bucket: Sendable where Item: Sendable {}
extension KeyIndex: Sendable where Item: Sendable {}
