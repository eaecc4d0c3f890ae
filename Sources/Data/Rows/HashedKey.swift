import DecreeHashing
import Synchronization

/// A key with its hash. The hash is computed once for all maps in which the key is looked up.
package struct HashedKey: CheaplyHashed, Sendable {
    package let bytes: [UInt8]
    package let hash: UInt32

    /// The seed is random, so that a client can't choose keys that all fall into one bucket.
    private static let seed: UInt64 = hasFixedSeed.load(ordering: .relaxed) ? 1 : .random(in: 0 ... .max)
    private static let hasFixedSeed = Atomic<Bool>(false)

    /// Makes the hash seed constant, so that simulations are repeatable: the hash decides which rows a cache evicts. Has no effect once the
    /// process has hashed a key.
    package static func fixSeed() { hasFixedSeed.store(true, ordering: .relaxed) }

    package init(_ bytes: [UInt8]) {
        self.init(bytes, hash: bytes.withUnsafeBytes(Self.hash))
    }

    package static func hash(of key: UnsafeRawBufferPointer) -> UInt32 { UInt32(truncatingIfNeeded: Checksum.of(key, seed: seed)) }

    /// Takes a precomputed hash. Equal keys must always have equal hashes.
    package init(_ bytes: [UInt8], hash: UInt32) {
        self.bytes = bytes
        self.hash = hash
    }

    package var hashedBits: UInt64 { UInt64(hash) }

    package static func == (left: HashedKey, right: HashedKey) -> Bool { left.hash == right.hash && left.bytes.isSame(as: right.bytes) }
}
