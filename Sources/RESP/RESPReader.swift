/// Parses replies from bytes as they arrive.
package struct RESPReader {
    private static let depthMax = 8
    private static let countMax = 1 << 16
    package static let bulkBytesMax = 16 << 20

    /// The bytes are not a reply.
    package struct Malformed: Error {
        /// The beginning of the line at fault.
        package let start: String
    }

    private var bytes: [UInt8] = []
    private var position = 0

    package init() {}

    /// How many bytes have come and belong to no complete reply yet.
    package var waitingBytes: Int { bytes.count - position }

    package mutating func append(_ more: UnsafeRawBufferPointer) {
        if position == bytes.count {
            bytes.removeAll(keepingCapacity: true)
            position = 0
        }
        bytes.append(contentsOf: more)
    }

    /// The next complete reply; nil if more bytes are needed.
    package mutating func next() throws(Malformed) -> RESPValue? {
        let start = position
        if let value = try value(depth: 0) { return value }
        position = start
        return nil
    }

    private mutating func value(depth: Int) throws(Malformed) -> RESPValue? {
        guard let line = line(), let kind = line.first else { return nil }
        let text = String(decoding: line.dropFirst(), as: UTF8.self)
        let malformed = Malformed(start: String(decoding: line.prefix(80), as: UTF8.self))
        switch kind {
        case UInt8(ascii: "+"): return .simple(text)
        case UInt8(ascii: "-"): return .error(text)
        case UInt8(ascii: ":"):
            guard let number = Int64(text) else { throw malformed }
            return .integer(number)
        case UInt8(ascii: "$"):
            guard let count = Int(text), -1...Self.bulkBytesMax ~= count else { throw malformed }
            return count < 0 ? .null : bulk(count)
        case UInt8(ascii: "*"):
            guard let count = Int(text), -1...Self.countMax ~= count, depth < Self.depthMax else { throw malformed }
            return count < 0 ? .null : try array(count, depth: depth)
        default: throw malformed
        }
    }

    private mutating func bulk(_ count: Int) -> RESPValue? {
        guard bytes.count - position >= count + 2 else { return nil }
        defer { position += count + 2 }
        return .bulk(Array(bytes[position..<position + count]))
    }

    private mutating func array(_ count: Int, depth: Int) throws(Malformed) -> RESPValue? {
        var values: [RESPValue] = []
        for _ in 0..<count {
            guard let element = try value(depth: depth + 1) else { return nil }
            values.append(element)
        }
        return .array(values)
    }

    /// The next line, without its line break.
    private mutating func line() -> ArraySlice<UInt8>? {
        guard let end = bytes[position...].firstIndex(of: UInt8(ascii: "\r")), end + 1 < bytes.count else { return nil }
        defer { position = end + 2 }
        return bytes[position..<end]
    }
}
