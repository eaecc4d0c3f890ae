/// Maps keys to the hash slots of Redis Cluster.
package enum HashSlot {
    package static let count: Int = 16_384

    /// The CRC-16 (XMODEM) of the key, or of its hash tag.
    package static func of(_ key: [UInt8]) -> Int {
        var hashed = key[...]
        if let open = key.firstIndex(of: UInt8(ascii: "{")), let close = key[open...].firstIndex(of: UInt8(ascii: "}")), close > open + 1 {
            hashed = key[open + 1..<close]
        }
        var sum: UInt16 = 0
        for byte in hashed {
            sum ^= UInt16(byte) << 8
            for _ in 0..<8 { sum = sum >= 0x8000 ? (sum << 1) ^ 0x1021 : sum << 1 }
        }
        return Int(sum) % count
    }
}
