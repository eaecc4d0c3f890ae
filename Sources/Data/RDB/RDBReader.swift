import DecreeRESP
import DecreeRows

let badFormatError = RequestError("ERR Bad data format")

func require(_ condition: Bool) throws { if !condition { throw badFormatError } }

/// Reads the numbers and strings of the RDB format. It throws `RequestError`, and any error of its source.
struct RDBReader {
    private var unreadBytes: ArraySlice<UInt8>
    /// How many more bytes decompression may produce, over all strings.
    private var expansionBytesLeft: Int
    private var source: (any RDBSource)?
    /// Where `unreadBytes` ends in the source.
    private var bufferEndOffset: Int = 0
    private var stringBytesMax: Int = .max
    /// The length of a string that was too long to read, if there was one. It was skipped, and an empty string was returned instead.
    var skippedByteCount: UInt64?
    /// The sum of the lengths of all strings so far.
    private(set) var stringByteCount: Int = 0
    private(set) var didReadPastEnd: Bool = false

    private enum Length {
        case bytes(UInt64)
        /// The string is stored as an integer of this many bytes, and consists of that integer's digits.
        case number(Int)
        case compressed
    }

    init(_ bytes: ArraySlice<UInt8>, expansionMax: Int = 0) {
        unreadBytes = bytes
        expansionBytesLeft = expansionMax
    }

    init(_ source: any RDBSource, stringBytesMax: Int) {
        unreadBytes = []
        expansionBytesLeft = .max
        self.source = source
        self.stringBytesMax = stringBytesMax
    }

    var isAtEnd: Bool { unreadBytes.isEmpty }
    var offset: Int { bufferEndOffset - unreadBytes.count }

    /// Skips `skipped` bytes, and then buffers at least `count` bytes.
    private mutating func refill(_ count: UInt64, skipping skipped: UInt64 = 0) throws {
        let left = source.map { UInt64($0.byteCount - offset) } ?? 0
        didReadPastEnd = skipped > left || count > left - skipped
        guard let source, !didReadPastEnd else { throw badFormatError }
        let start = offset + Int(skipped)
        unreadBytes = try source.bytes(at: start, count: min(max(Int(count), 256 << 10), source.byteCount - start))[...]
        bufferEndOffset = start + unreadBytes.count
    }

    // MARK: - Parts

    mutating func byte() throws -> UInt8 {
        if unreadBytes.isEmpty { try refill(1) }
        guard let byte = unreadBytes.popFirst() else { throw badFormatError }
        return byte
    }

    mutating func take(_ count: some BinaryInteger) throws -> ArraySlice<UInt8> {
        try require(count >= 0)
        if count > unreadBytes.count { try refill(UInt64(count)) }
        defer { unreadBytes = unreadBytes.dropFirst(Int(count)) }
        return unreadBytes.prefix(Int(count))
    }

    /// Reads a signed little-endian integer.
    mutating func number(byteCount: Int) throws -> Int64 {
        let bits = try take(byteCount).reversed().reduce(0 as Int64) { $0 << 8 | Int64($1) }
        let unused = 64 - 8 * byteCount
        return (bits << unused) >> unused
    }

    /// Reads an unsigned little-endian integer of eight bytes.
    mutating func uint64() throws -> UInt64 { UInt64(bitPattern: try number(byteCount: 8)) }

    mutating func bigEndian(byteCount: Int) throws -> UInt64 { try take(byteCount).reduce(0) { $0 << 8 | UInt64($1) } }

    mutating func length() throws -> UInt64 {
        guard case .bytes(let length) = try lengthOrEncoding() else { throw badFormatError }
        return length
    }

    private mutating func lengthOrEncoding() throws -> Length {
        let first = try byte()
        switch first {
        case ..<0x40: return .bytes(UInt64(first))
        case ..<0x80: return .bytes(UInt64(first & 0x3F) << 8 | UInt64(try byte()))
        case 0x80: return .bytes(try bigEndian(byteCount: 4))
        case 0x81: return .bytes(try bigEndian(byteCount: 8))
        case 0xC0...0xC2: return .number(1 << (first & 0x3F))
        case 0xC3: return .compressed
        default: throw badFormatError
        }
    }

    mutating func text() throws -> Bytes {
        let text = try decodeString()
        stringByteCount += text.count
        return text
    }

    private mutating func skip(_ count: UInt64, standingFor fullCount: UInt64) throws -> Bytes {
        try refill(0, skipping: count)
        skippedByteCount = fullCount
        return []
    }

    private mutating func decodeString() throws -> Bytes {
        switch try lengthOrEncoding() {
        case .bytes(let count) where count > stringBytesMax: return try skip(count, standingFor: count)
        case .bytes(let count): return Array(try take(count))
        case .number(let byteCount): return Array(String(try number(byteCount: byteCount)).utf8)
        case .compressed:
            let count = try length()
            let fullCount = try length()
            if source != nil, max(count, fullCount) > stringBytesMax { return try skip(count, standingFor: fullCount) }
            let bytes = try take(count)
            guard fullCount <= expansionBytesLeft else {
                throw RequestError(limit: "ERR the payload becomes longer than a write may be, with a text of \(fullCount) bytes")
            }
            expansionBytesLeft -= Int(fullCount)
            return try Self.decompressLZF(bytes, to: Int(fullCount))
        }
    }

    /// Decompresses LZF. A control byte below 32 is a literal's length minus 1. Any other begins a back reference: a length and a distance.
    private static func decompressLZF(_ bytes: ArraySlice<UInt8>, to fullCount: Int) throws -> Bytes {
        var reader = RDBReader(bytes)
        var result: Bytes = []
        result.reserveCapacity(fullCount)
        while !reader.isAtEnd {
            let control = try reader.byte()
            if control < 32 {
                result += try reader.take(control + 1)
            } else {
                var count = Int(control >> 5) + 2
                if count == 9 { count += Int(try reader.byte()) }
                let distance = Int(control & 0x1F) << 8 + Int(try reader.byte()) + 1
                try require(distance <= result.count && result.count + count <= fullCount)
                // Copy byte by byte, since the source may overlap the appended bytes.
                for _ in 0..<count { result.append(result[result.count - distance]) }
            }
        }
        try require(result.count == fullCount)
        return result
    }

    /// Reads a counted list. Each element consumes at least one byte, so a wrong count fails early.
    mutating func list<Element>(_ element: (inout RDBReader) throws -> Element) throws -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try length()) { elements.append(try element(&self)) }
        return elements
    }

    mutating func listpack() throws -> [Bytes] { try packedItems(PackedList.decodeListpack) }
    mutating func ziplist() throws -> [Bytes] { try packedItems(PackedList.decodeZiplist) }

    /// Reads and decodes a packed string. Returns no items if the string was skipped.
    mutating func packedItems(_ decode: (Bytes) throws -> [Bytes]) throws -> [Bytes] {
        let bytes = try text()
        return bytes.isEmpty && skippedByteCount != nil ? [] : try decode(bytes)
    }
}
