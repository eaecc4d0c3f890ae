import DecreeHashing
import DecreeInvariants

/// Computes a `Checksum` over bytes that arrive in chunks. The result equals the checksum of the whole input, provided that the length of
/// every chunk but the last is a multiple of eight.
package struct ChecksumStream: Hashable, Sendable {
    private var state: UInt64
    private var byteCount: UInt64 = 0
    private var trailingBytes: UInt64 = 0

    package init(seed: UInt64 = 0) { state = Checksum.begin(seed: seed) }

    package mutating func add(_ bytes: [UInt8]) {
        invariant(byteCount.isMultiple(of: 8), "only the last piece has an odd length")
        (state, trailingBytes) = bytes.withUnsafeBytes { Checksum.words(of: $0, state) }
        byteCount += UInt64(bytes.count)
    }

    package var checksum: UInt64 { Checksum.finish(state, trailingBytes, byteCount) }
}
