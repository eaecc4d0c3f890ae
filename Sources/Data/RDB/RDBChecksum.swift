/// CRC-64 with the Jones polynomial, the checksum at the end of Redis's files and dumps.
struct RDBChecksum {
    private(set) var value: UInt64 = 0

    private static let lookupTable: [UInt64] = (0..<256 as Range<UInt64>).map { index in
        (0..<8).reduce(index) { sum, _ in sum & 1 == 1 ? sum >> 1 ^ 0x95AC_9329_AC4B_C9B5 : sum >> 1 }
    }

    static func of(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        var checksum = RDBChecksum()
        checksum.add(bytes)
        return checksum.value
    }

    mutating func add(_ bytes: ArraySlice<UInt8>) {
        let lookupTable = Self.lookupTable
        value = bytes.reduce(value) { lookupTable[Int(UInt8(truncatingIfNeeded: $0) ^ $1)] ^ $0 >> 8 }
    }
}
