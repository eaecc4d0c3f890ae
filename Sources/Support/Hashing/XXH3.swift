/// The 64-bit hash XXH3, with the default secret and no seed. Redis's `DIGEST` uses it, and clients compute the same number themselves.
package enum XXH3 {
    private typealias Buffer = UnsafeRawBufferPointer

    private static let primes32: [UInt64] = [0x9E37_79B1, 0x85EB_CA77, 0xC2B2_AE3D]
    private static let primes64: [UInt64] = [
        0x9E37_79B1_85EB_CA87, 0xC2B2_AE3D_27D4_EB4F, 0x1656_67B1_9E37_79F9, 0x85EB_CA77_C2B2_AE63, 0x27D4_EB2F_1656_67C5,
    ]
    private static let defaultSecret: [UInt8] = [
        0xB8, 0xFE, 0x6C, 0x39, 0x23, 0xA4, 0x4B, 0xBE, 0x7C, 0x01, 0x81, 0x2C, 0xF7, 0x21, 0xAD, 0x1C,
        0xDE, 0xD4, 0x6D, 0xE9, 0x83, 0x90, 0x97, 0xDB, 0x72, 0x40, 0xA4, 0xA4, 0xB7, 0xB3, 0x67, 0x1F,
        0xCB, 0x79, 0xE6, 0x4E, 0xCC, 0xC0, 0xE5, 0x78, 0x82, 0x5A, 0xD0, 0x7D, 0xCC, 0xFF, 0x72, 0x21,
        0xB8, 0x08, 0x46, 0x74, 0xF7, 0x43, 0x24, 0x8E, 0xE0, 0x35, 0x90, 0xE6, 0x81, 0x3A, 0x26, 0x4C,
        0x3C, 0x28, 0x52, 0xBB, 0x91, 0xC3, 0x00, 0xCB, 0x88, 0xD0, 0x65, 0x8B, 0x1B, 0x53, 0x2E, 0xA3,
        0x71, 0x64, 0x48, 0x97, 0xA2, 0x0D, 0xF9, 0x4E, 0x38, 0x19, 0xEF, 0x46, 0xA9, 0xDE, 0xAC, 0xD8,
        0xA8, 0xFA, 0x76, 0x3F, 0xE3, 0x9C, 0x34, 0x3F, 0xF9, 0xDC, 0xBB, 0xC7, 0xC7, 0x0B, 0x4F, 0x1D,
        0x8A, 0x51, 0xE0, 0x4B, 0xCD, 0xB4, 0x59, 0x31, 0xC8, 0x9F, 0x7E, 0xC9, 0xD9, 0x78, 0x73, 0x64,
        0xEA, 0xC5, 0xAC, 0x83, 0x34, 0xD3, 0xEB, 0xC3, 0xC5, 0x81, 0xA0, 0xFF, 0xFA, 0x13, 0x63, 0xEB,
        0x17, 0x0D, 0xDD, 0x51, 0xB7, 0xF0, 0xDA, 0x49, 0xD3, 0x16, 0x55, 0x26, 0x29, 0xD4, 0x68, 0x9E,
        0x2B, 0x16, 0xBE, 0x58, 0x7D, 0x47, 0xA1, 0xFC, 0x8F, 0xF8, 0xB8, 0xD1, 0x7A, 0xD0, 0x31, 0xCE,
        0x45, 0xCB, 0x3A, 0x8F, 0x95, 0x16, 0x04, 0x28, 0xAF, 0xD7, 0xFB, 0xCA, 0xBB, 0x4B, 0x40, 0x7E,
    ]

    package static func of(_ bytes: [UInt8]) -> UInt64 {
        defaultSecret.withUnsafeBytes { secret in bytes.withUnsafeBytes { hash($0, secret) } }
    }

    private static func hash(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        switch input.count {
        case 0...3: hashUpTo3Bytes(input, secret)
        case 4...8: hashUpTo8Bytes(input, secret)
        case 9...16: hashUpTo16Bytes(input, secret)
        case 17...240: hashUpTo240Bytes(input, secret)
        default: hashInStripes(input, secret)
        }
    }

    private static func hashUpTo3Bytes(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        var state = secret.uint64(at: 56) ^ secret.uint64(at: 64)
        if let first = input.first, let last = input.last {
            let bytes = [input[input.count / 2], first, UInt8(input.count), last]
            state = bytes.reduce(0) { $0 << 8 | UInt64($1) }
            state ^= secret.uint32(at: 0) ^ secret.uint32(at: 4)
        }
        state = state.xorShifted(by: 33) &* primes64[1]
        state = state.xorShifted(by: 29) &* primes64[2]
        return state.xorShifted(by: 32)
    }

    private static func hashUpTo8Bytes(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        let factor: UInt64 = 0x9FB2_1C65_1E98_DF25
        var state = input.uint32(at: 0) << 32 | input.uint32(at: input.count - 4)
        state ^= secret.uint64(at: 8) ^ secret.uint64(at: 16)
        state ^= state.rotatedLeft(by: 49) ^ state.rotatedLeft(by: 24)
        state &*= factor
        state ^= (state >> 35) &+ UInt64(input.count)
        return (state &* factor).xorShifted(by: 28)
    }

    private static func hashUpTo16Bytes(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        let low = input.uint64(at: 0) ^ secret.uint64(at: 24) ^ secret.uint64(at: 32)
        let high = input.uint64(at: input.count - 8) ^ secret.uint64(at: 40) ^ secret.uint64(at: 48)
        return avalanche(UInt64(input.count) &+ low.byteSwapped &+ high &+ multiplyAndFold(low, high))
    }

    private static func hashUpTo240Bytes(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        func mix(_ offset: Int, _ secretOffset: Int) -> UInt64 {
            let low = input.uint64(at: offset) ^ secret.uint64(at: secretOffset)
            return multiplyAndFold(low, input.uint64(at: offset + 8) ^ secret.uint64(at: secretOffset + 8))
        }
        var state = UInt64(input.count) &* primes64[0]
        if input.count <= 128 {
            for round in 0...(input.count - 1) / 32 {
                state &+= mix(16 * round, 32 * round)
                state &+= mix(input.count - 16 * (round + 1), 32 * round + 16)
            }
        } else {
            for round in 0..<8 { state &+= mix(16 * round, 16 * round) }
            state = avalanche(state)
            for round in 8..<input.count / 16 { state &+= mix(16 * round, 16 * (round - 8) + 3) }
            state &+= mix(input.count - 16, 119)
        }
        return avalanche(state)
    }

    /// A stripe has 64 bytes. The lanes are scrambled after every 16 stripes, and the last stripe may overlap the one before it.
    private static func hashInStripes(_ input: Buffer, _ secret: Buffer) -> UInt64 {
        var lanes = [primes32[2], primes64[0], primes64[1], primes64[2], primes64[3], primes32[1], primes64[4], primes32[0]]
        func accumulate(_ offset: Int, _ secretOffset: Int) {
            for lane in 0..<8 {
                let word = input.uint64(at: offset + 8 * lane)
                let keyed = word ^ secret.uint64(at: secretOffset + 8 * lane)
                lanes[lane ^ 1] &+= word
                lanes[lane] &+= (keyed & 0xFFFF_FFFF) &* (keyed >> 32)
            }
        }
        for stripe in 0..<(input.count - 1) / 64 {
            accumulate(64 * stripe, 8 * (stripe % 16))
            guard stripe % 16 == 15 else { continue }
            for lane in 0..<8 { lanes[lane] = (lanes[lane].xorShifted(by: 47) ^ secret.uint64(at: 128 + 8 * lane)) &* primes32[0] }
        }
        accumulate(input.count - 64, 121)
        for lane in 0..<8 { lanes[lane] ^= secret.uint64(at: 11 + 8 * lane) }
        var state = UInt64(input.count) &* primes64[0]
        for lane in stride(from: 0, to: 8, by: 2) { state &+= multiplyAndFold(lanes[lane], lanes[lane + 1]) }
        return avalanche(state)
    }

    private static func multiplyAndFold(_ one: UInt64, _ other: UInt64) -> UInt64 {
        let (high, low): (UInt64, UInt64) = one.multipliedFullWidth(by: other)
        return high ^ low
    }

    private static func avalanche(_ state: UInt64) -> UInt64 { (state.xorShifted(by: 37) &* 0x1656_6791_9E37_79F9).xorShifted(by: 32) }
}

extension UnsafeRawBufferPointer {
    fileprivate func uint64(at offset: Int) -> UInt64 { loadUnaligned(fromByteOffset: offset, as: UInt64.self).littleEndian }
    fileprivate func uint32(at offset: Int) -> UInt64 { UInt64(loadUnaligned(fromByteOffset: offset, as: UInt32.self).littleEndian) }
}

extension UInt64 {
    fileprivate func xorShifted(by count: UInt64) -> UInt64 { self ^ (self >> count) }
    fileprivate func rotatedLeft(by count: UInt64) -> UInt64 { self << count | self >> (64 - count) }
}
