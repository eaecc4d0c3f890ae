import RESP
package import Rows

/// The payload of `DUMP` and `RESTORE`: the value's type, the value as in Redis's database files, the version of that form (u16), and a checksum
/// over all of that (u64). Both numbers are little-endian.
package enum DumpPayload {
    private static let footerByteCount: Int = 10

    package static func bytes(of value: RDBValue) -> Bytes {
        let type = RDBType(value)
        var writer = RDBWriter()
        writer.write(type.rawValue)
        writer.write(value)
        writer.write(type.version)
        writer.write(checksum(writer.bytes[...]))
        return writer.bytes
    }

    /// `bytesMax` is the size of the largest write, and also bounds what compressed strings expand to. Throws `RequestError`.
    package static func value(in bytes: Bytes, bytesMax: Int) throws -> RDBValue {
        guard bytes.count > footerByteCount else { throw damaged }
        // Each byte may become an element, and an element takes much more memory than a byte.
        guard bytes.count - bytesMax <= bytesMax else {
            throw RequestError("ERR a payload of \(bytes.count) bytes is more than a write of \(bytesMax) bytes can hold")
        }
        let stored = bytes.suffix(8).reversed().reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
        // Redis writes 0 if checksums are switched off.
        guard stored == 0 || stored == checksum(bytes.dropLast(8)) else { throw damaged }
        guard let type = RDBType(rawValue: bytes[0]) else {
            throw RequestError("ERR the payload has a kind of value that can't be restored here: Redis's type \(bytes[0])")
        }
        var reader = RDBReader(bytes.dropFirst().dropLast(footerByteCount), expansionMax: bytesMax)
        let value = try reader.value(type)
        try require(reader.isAtEnd && value.isValid)
        return value
    }

    private static let damaged: RequestError = RequestError("ERR DUMP payload version or checksum are wrong")

    /// CRC-64 with the Jones polynomial.
    private static func checksum(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        bytes.reduce(0) { table[Int(UInt8(truncatingIfNeeded: $0) ^ $1)] ^ $0 >> 8 }
    }

    private static let table: [UInt64] = (0..<256 as Range<UInt64>).map { index in
        (0..<8).reduce(index) { sum, _ in sum & 1 == 1 ? sum >> 1 ^ 0x95AC_9329_AC4B_C9B5 : sum >> 1 }
    }
}
