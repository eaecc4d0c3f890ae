import DecreeRESP
package import DecreeRows

/// The payload of `DUMP` and `RESTORE`: the value's type, the value in RDB format, the RDB version (u16), and a checksum over all of that
/// (u64). Both numbers are little-endian.
package enum DumpPayload {
    static let footerByteCount: Int = 10

    package static func bytes(of value: RDBValue) -> Bytes {
        let type = RDBType(value.kind, hasFieldTTLs: value.hasFieldTTLs)
        var writer = RDBWriter()
        writer.write(type.rawValue)
        writer.write(value)
        writer.write(type.version)
        writer.write(RDBChecksum.of(writer.bytes[...]))
        return writer.bytes
    }

    /// Decodes a payload. `bytesMax` is the size of the largest write, and also bounds decompressed strings. Throws `RequestError`.
    package static func value(in bytes: Bytes, bytesMax: Int) throws -> RDBValue {
        // Refuse an oversized payload before decoding it: each byte may become an element, which takes much more memory than a byte.
        guard bytes.count - bytesMax <= bytesMax else {
            throw RequestError(limit: "ERR a payload of \(bytes.count) bytes is more than a write of \(bytesMax) bytes can hold")
        }
        var chunks = ChunkJoiner()
        try require(try read(bytes, bytesMax: bytesMax) { chunks.add($0) })
        guard let value = chunks.value, value.isValid else { throw badFormatError }
        return value
    }

    /// Decodes a payload chunk by chunk. Returns false if there are bytes after the value, which Redis ignores.
    package static func read(_ bytes: Bytes, bytesMax: Int, _ take: (RDBChunk) throws -> Void) throws -> Bool {
        var reader = try reader(of: bytes, bytesMax: bytesMax)
        let number = try reader.byte()
        let isValkey = bytes[bytes.count - footerByteCount] >= 80
        var foreign: String? = "Redis's type \(number)"
        if let type = RDBType(rawValue: number), isValkey || type != .valkeyHashWithTTLs {
            foreign = try withoutActuallyEscaping(take) { try RDBValueReader(type: type, emitChunk: $0).read(from: &reader) }
        }
        if let foreign { throw RequestError(limit: "ERR the payload has a kind of value that can't be restored here: \(foreign)") }
        return reader.isAtEnd
    }

    /// Returns the library sources in a `FUNCTION DUMP` payload from Redis or Valkey. Throws `RequestError`.
    package static func librarySources(in bytes: Bytes, bytesMax: Int) throws -> [Bytes] {
        var reader = try reader(of: bytes, bytesMax: bytesMax)
        var sources: [Bytes] = []
        while !reader.isAtEnd {
            guard try reader.byte() == RDBOpcode.function.rawValue else { throw RequestError("ERR given type is not a function") }
            sources.append(try reader.text())
        }
        return sources
    }

    private static func reader(of bytes: Bytes, bytesMax: Int) throws -> RDBReader {
        let stored = bytes.suffix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        // Redis writes 0 if checksums are switched off.
        guard bytes.count >= footerByteCount, stored == 0 || stored == RDBChecksum.of(bytes.dropLast(8)) else {
            throw RequestError("ERR DUMP payload version or checksum are wrong")
        }
        return RDBReader(bytes.dropLast(footerByteCount), expansionMax: bytesMax)
    }
}
