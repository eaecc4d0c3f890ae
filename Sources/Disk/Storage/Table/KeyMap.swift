import Hashing
import Paxos

/// A key with its hash. The hash is computed once for all maps in which the key is looked up.
package struct HashedKey {
    let bytes: [UInt8]
    let hash: UInt32

    /// The seed is random, so that a client can't choose keys that all fall into one bucket.
    private static let seed = UInt64.random(in: 0 ... .max)

    package init(_ bytes: [UInt8]) {
        self.init(bytes, hash: UInt32(truncatingIfNeeded: Checksum.of(bytes, seed: Self.seed)))
    }

    /// The same key always has to come with the same hash.
    package init(_ bytes: [UInt8], hash: UInt32) {
        self.bytes = bytes
        self.hash = hash
    }
}

/// A map that keeps its keys in the order in which they came, as long as none is removed.
///
/// It uses open addressing with linear probing (Knuth, The Art of Computer Programming, volume 3, §6.4). A bucket holds its key's hash, so a look-up
/// of a missing key reads no other keys. A dictionary of arrays follows a pointer to each key that it passes.
package struct KeyMap<Value> {
    package private(set) var keys: [[UInt8]] = []
    package var values: [Value] = []
    private var buckets: [Bucket] = []

    private struct Bucket {
        var hash: UInt32
        /// The key's index in `keys`, counted from 1. 0 marks an empty bucket.
        var number: UInt32
    }

    package init() {}

    package subscript(_ key: HashedKey) -> Value? { index(of: key).map { values[$0] } }

    /// Returns the earlier value, if there was one.
    package mutating func update(_ value: Value, for key: HashedKey) -> Value? {
        if let index = index(of: key) {
            let earlier = values[index]
            values[index] = value
            return earlier
        }
        if 2 * (keys.count + 1) > buckets.count { grow() }
        keys.append(key.bytes)
        values.append(value)
        fill(Bucket(hash: key.hash, number: UInt32(keys.count)))
        return nil
    }

    /// The last key moves to the index of the removed one.
    package mutating func remove(at index: Int) {
        guard var gap = bucket(of: HashedKey(keys[index])), let last = bucket(of: HashedKey(keys[keys.count - 1])) else {
            preconditionFailure("each key has a bucket")
        }
        buckets[last].number = UInt32(index + 1)
        keys.swapAt(index, keys.count - 1)
        values.swapAt(index, values.count - 1)
        keys.removeLast()
        values.removeLast()
        // A look-up ends at an empty bucket. So keys whose probe sequence crosses the gap move into it.
        let mask = buckets.count - 1
        var index = (gap + 1) & mask
        while buckets[index].number != 0 {
            if (index - Int(buckets[index].hash)) & mask >= (index - gap) & mask {
                buckets[gap] = buckets[index]
                gap = index
            }
            index = (index + 1) & mask
        }
        buckets[gap].number = 0
    }

    /// The key's index in `keys` and `values`.
    package func index(of key: HashedKey) -> Int? { bucket(of: key).map { Int(buckets[$0].number) - 1 } }

    private func bucket(of key: HashedKey) -> Int? {
        guard !buckets.isEmpty else { return nil }
        var index = Int(key.hash) & (buckets.count - 1)
        while buckets[index].number != 0 {
            let bucket = buckets[index]
            if bucket.hash == key.hash, keys[Int(bucket.number) - 1] == key.bytes { return index }
            index = (index + 1) & (buckets.count - 1)
        }
        return nil
    }

    private mutating func fill(_ bucket: Bucket) {
        var index = Int(bucket.hash) & (buckets.count - 1)
        while buckets[index].number != 0 { index = (index + 1) & (buckets.count - 1) }
        buckets[index] = bucket
    }

    /// The number of buckets is always a power of two.
    private mutating func grow() {
        let full = buckets
        buckets = Array(repeating: Bucket(hash: 0, number: 0), count: max(16, 2 * full.count))
        for bucket in full where bucket.number != 0 { fill(bucket) }
    }
}

extension KeyMap: Sendable where Value: Sendable {}
