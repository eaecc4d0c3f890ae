import DecreeRESP

/// A command's name in upper case, packed into three 64-bit integers, so that it can be compared and hashed without a loop over its bytes.
struct PackedCommandName: Equatable, Sendable {
    private let highWord: UInt64
    private let middleWord: UInt64
    private let lowWord: UInt64

    /// Returns nil for more than 24 bytes, since no command's name is that long. Also returns nil if the first byte is zero, since leading
    /// zeros vanish in the packed form, and "\0GET" would equal "GET".
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count <= 24, bytes.first != 0 else { return nil }
        var high = UInt64(0)
        var middle = UInt64(0)
        var low = UInt64(0)
        for byte in bytes {
            high = high << 8 | middle >> 56
            middle = middle << 8 | low >> 56
            low = low << 8 | UInt64(byte.uppercased)
        }
        self.highWord = high
        self.middleWord = middle
        self.lowWord = low
    }

    /// A cheap hash for `CommandTable`. A multiplication is good enough, since clients can't choose the names in that table and so can't
    /// force collisions.
    var commandTableHash: Int { Int(truncatingIfNeeded: ((lowWord ^ middleWord &* 31 ^ highWord) &* 0x9E37_79B9_7F4A_7C15) >> 40) }

    init?(_ name: String) {
        let packed = Array(name.utf8).withUnsafeBytes { PackedCommandName($0) }
        guard let packed else { return nil }
        self = packed
    }
}
