import DecreeHashing
import Glibc
import Synchronization

/// A key with its hash. The hash is computed once for all maps in which the key is looked up.
package struct HashedKey {
    let bytes: [UInt8]
    let hash: UInt32

    /// The seed is random, so that a client can't choose keys that all fall into one bucket.
    private static let seed: UInt64 = hasFixedSeed.load(ordering: .relaxed) ? 1 : .random(in: 0 ... .max)
    private static let hasFixedSeed = Atomic<Bool>(false)

    /// The hash decides which rows a cache evicts, and a simulation has to repeat. Has no effect once the process has hashed a key.
    package static func fixSeed() { hasFixedSeed.store(true, ordering: .relaxed) }

    package init(_ bytes: [UInt8]) {
        self.init(bytes, hash: UInt32(truncatingIfNeeded: Checksum.of(bytes, seed: Self.seed)))
    }

    /// The same key always has to come with the same hash.
    package init(_ bytes: [UInt8], hash: UInt32) {
        self.bytes = bytes
        self.hash = hash
    }

    func isSame(as other: [UInt8]) -> Bool { other.withUnsafeBytes(isSame) }

    /// Arrays compare their bytes one by one.
    func isSame(as other: UnsafeRawBufferPointer) -> Bool {
        guard other.count == bytes.count, let start = other.baseAddress else { return other.count == bytes.count }
        return memcmp(bytes, start, other.count) == 0
    }
}

/// A map that keeps its keys in the order in which they came.
package struct KeyMap<Value> {
    package private(set) var keys: [[UInt8]] = []
    package private(set) var values: [Value] = []
    /// The position of each key in `keys` and `values`.
    private var index: KeyIndex<UInt32> = KeyIndex()

    package init() {}

    package subscript(_ key: HashedKey) -> Value? { position(of: key).map { values[$0] } }

    /// Returns the earlier value, if there was one.
    package mutating func update(_ value: Value, for key: HashedKey) -> Value? { update(key) { _ in value } }

    /// `next` makes the value from the earlier one, which the call also returns.
    @inline(__always) mutating func update(_ key: HashedKey, _ next: (Value?) -> Value) -> Value? {
        if let position = position(of: key) { return exchange(&values[position], with: next(values[position])) }
        index.insert(UInt32(keys.count), hash: key.hash)
        keys.append(key.bytes)
        values.append(next(nil))
        return nil
    }

    private func position(of key: HashedKey) -> Int? { index.find(key.hash) { key.isSame(as: keys[Int($0)]) }.map { Int($0.item) } }
}

extension KeyMap: Sendable where Value: Sendable {}
