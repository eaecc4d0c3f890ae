/// SHA-1, which Redis uses to identify scripts. It is not for security: collisions can be made on purpose.
package enum SHA1 {
    /// The 20-byte digest.
    package static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var state: [UInt32] = [0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0]
        var words = [UInt32](repeating: 0, count: 80)
        bytes.withUnsafeBytes { whole in
            var start = 0
            while start + 64 <= whole.count {
                processBlock(UnsafeRawBufferPointer(rebasing: whole[start..<start + 64]), &words, &state)
                start += 64
            }
            // Pad the input: its remaining bytes, a 1 bit, zeros, and its length in bits fill one or two blocks.
            var last = [UInt8](whole[start...]) + [0x80]
            last += [UInt8](repeating: 0, count: (120 - last.count) % 64)
            withUnsafeBytes(of: (UInt64(whole.count) * 8).bigEndian) { last += $0 }
            last.withUnsafeBytes { rest in
                for start in stride(from: 0, to: rest.count, by: 64) {
                    processBlock(UnsafeRawBufferPointer(rebasing: rest[start..<start + 64]), &words, &state)
                }
            }
        }
        return state.flatMap { word in withUnsafeBytes(of: word.bigEndian) { Array($0) } }
    }

    /// The digest as 40 lower-case hexadecimal digits.
    package static func hexDigest(_ bytes: [UInt8]) -> [UInt8] {
        let digits = Array("0123456789abcdef".utf8)
        return hash(bytes).flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
    }

    private static func processBlock(_ block: UnsafeRawBufferPointer, _ words: inout [UInt32], _ state: inout [UInt32]) {
        for index in 0..<16 { words[index] = UInt32(bigEndian: block.loadUnaligned(fromByteOffset: index * 4, as: UInt32.self)) }
        for index in 16..<80 {
            words[index] = (words[index - 3] ^ words[index - 8] ^ words[index - 14] ^ words[index - 16]).rotated(by: 1)
        }
        var a = state[0]
        var b = state[1]
        var c = state[2]
        var d = state[3]
        var e = state[4]
        for index in 0..<80 {
            let (mixed, constant): (UInt32, UInt32) =
                switch index / 20 {
                case 0: (b & c | ~b & d, 0x5A82_7999)
                case 1: (b ^ c ^ d, 0x6ED9_EBA1)
                case 2: (b & c | b & d | c & d, 0x8F1B_BCDC)
                default: (b ^ c ^ d, 0xCA62_C1D6)
                }
            (a, b, c, d, e) = (a.rotated(by: 5) &+ mixed &+ e &+ constant &+ words[index], a, b.rotated(by: 30), c, d)
        }
        for (index, word) in [a, b, c, d, e].enumerated() { state[index] &+= word }
    }
}

extension UInt32 {
    fileprivate func rotated(by count: UInt32) -> UInt32 { self << count | self >> (32 - count) }
}
