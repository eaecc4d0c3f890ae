package import DecreeRows

/// A hash map from keys to values that keeps the insertion order.
package struct KeyMap<Value> {
    package private(set) var keys: [[UInt8]] = []
    package private(set) var values: [Value] = []
    /// The position of each key in `keys` and `values`.
    private var positionsByKey = KeyIndex<UInt32>()

    package init() {}

    package subscript(_ key: HashedKey) -> Value? { position(of: key).map { values[$0] } }

    /// Sets the key's value, and returns the previous one, if any.
    package mutating func update(_ value: Value, for key: HashedKey) -> Value? { update(key) { _ in value } }

    /// Sets the key's value to what `next` computes from the previous value. Returns that previous value.
    @inline(__always) mutating func update(_ key: HashedKey, _ next: (Value?) -> Value) -> Value? {
        if let position = position(of: key) { return exchange(&values[position], with: next(values[position])) }
        positionsByKey.insert(UInt32(keys.count), hash: key.hash)
        keys.append(key.bytes)
        values.append(next(nil))
        return nil
    }

    /// Prefetches these keys into the processor's cache in three passes: buckets, entries, and the bytes that they point to. Each pass
    /// reads the addresses that the one before has fetched.
    @inline(__always) func prefetch(_ hashes: [UInt32], andContents prefetchContents: (Value) -> Void) {
        for hash in hashes { positionsByKey.prefetchBucket(of: hash) }
        for hash in hashes { if let position = probablePosition(of: hash) { prefetchEntry(at: position) } }
        for hash in hashes {
            guard let position = probablePosition(of: hash) else { continue }
            CPUPrefetch.prefetchArrayStorage(of: keys[position])
            prefetchContents(values[position])
        }
    }

    @inline(__always) func prefetchEntry(at position: Int) {
        CPUPrefetch.prefetchElement(position, of: keys)
        CPUPrefetch.prefetchElement(position, of: values)
    }

    private func probablePosition(of hash: UInt32) -> Int? {
        positionsByKey.firstBucketWithHash(of: hash).flatMap { positionsByKey[$0] }.map(Int.init)
    }

    private func position(of key: HashedKey) -> Int? {
        positionsByKey.find(key.hash) { key.bytes.isSame(as: keys[Int($0)]) }.map { Int($0.item) }
    }
}

extension KeyMap: Sendable where Value: Sendable {}
