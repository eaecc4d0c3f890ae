/// A 64-bit checksum for log rows, and for frames between nodes. It detects accidental corruption, not tampering. Like wyhash, it
/// multiplies and folds eight bytes at a time. It is part of the disk and wire formats, so it must never change.
package enum Checksum {
    private static let firstConstant: UInt64 = 0x9E37_79B9_7F4A_7C15
    private static let secondConstant: UInt64 = 0xD6E8_FEB8_6659_FD93

    package static func of(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        let (state, tail) = words(of: bytes, begin(seed: seed))
        return finish(state, tail, UInt64(bytes.count))
    }

    package static func begin(seed: UInt64) -> UInt64 { seed ^ firstConstant }

    /// Processes all whole 8-byte words. Returns the new state, and the leftover bytes.
    package static func words(of bytes: UnsafeRawBufferPointer, _ state: UInt64) -> (state: UInt64, tail: UInt64) {
        var state = state
        let wordCount = bytes.count >> 3
        func word(at offset: Int) -> UInt64 { UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
        for index in 0..<wordCount { state = multiplyAndFold(state ^ word(at: index &* 8), secondConstant) }
        let tail: UInt64 =
            wordCount > 0
            ? word(at: bytes.count &- 8) >> (64 &- 8 &* (bytes.count & 7)) : bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
        return (state, tail)
    }

    package static func finish(_ state: UInt64, _ tail: UInt64, _ byteCount: UInt64) -> UInt64 {
        multiplyAndFold(multiplyAndFold(state ^ tail, secondConstant) ^ byteCount, firstConstant)
    }

    package static func of(_ bytes: [UInt8], seed: UInt64 = 0) -> UInt64 {
        bytes.withUnsafeBytes { of($0, seed: seed) }
    }

    /// Mixes a number into a running checksum.
    package static func combine(_ state: UInt64, _ word: UInt64) -> UInt64 { multiplyAndFold(state ^ word ^ firstConstant, secondConstant) }

    private static func multiplyAndFold(_ left: UInt64, _ right: UInt64) -> UInt64 {
        let product = left.multipliedFullWidth(by: right | 1)
        return product.high ^ product.low
    }
}
