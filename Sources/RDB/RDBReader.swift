import RESP
import Rows

/// The error for bytes that no Redis writes.
let badFormat: RequestError = RequestError("ERR Bad data format")

func require(_ condition: Bool) throws { if !condition { throw badFormat } }

/// Reads values as Redis has them in its database files. It throws only `RequestError`.
struct RDBReader {
    private var rest: ArraySlice<UInt8>
    /// How many more bytes compressed strings may expand to.
    private var room: Int

    private enum Length {
        case bytes(UInt64)
        /// An integer of this many bytes, which stands for its digits.
        case number(Int)
        case compressed
    }

    init(_ bytes: ArraySlice<UInt8>, expansionMax: Int = 0) { (rest, room) = (bytes, expansionMax) }

    var isAtEnd: Bool { rest.isEmpty }

    // MARK: - Parts

    mutating func byte() throws -> UInt8 {
        guard let byte = rest.popFirst() else { throw badFormat }
        return byte
    }

    mutating func take(_ count: some BinaryInteger) throws -> ArraySlice<UInt8> {
        try require(count >= 0 && count <= rest.count)
        defer { rest = rest.dropFirst(Int(count)) }
        return rest.prefix(Int(count))
    }

    /// Little-endian and signed.
    mutating func number(byteCount: Int) throws -> Int64 {
        let bits = try take(byteCount).reversed().reduce(0 as Int64) { $0 << 8 | Int64($1) }
        let unused = 64 - 8 * byteCount
        return (bits << unused) >> unused
    }

    /// Eight bytes, little-endian.
    mutating func bits() throws -> UInt64 { UInt64(bitPattern: try number(byteCount: 8)) }

    mutating func bigEndian(byteCount: Int) throws -> UInt64 { try take(byteCount).reduce(0) { $0 << 8 | UInt64($1) } }

    mutating func length() throws -> UInt64 {
        guard case .bytes(let length) = try anyLength() else { throw badFormat }
        return length
    }

    private mutating func anyLength() throws -> Length {
        let first = try byte()
        switch first {
        case ..<0x40: return .bytes(UInt64(first))
        case ..<0x80: return .bytes(UInt64(first & 0x3F) << 8 | UInt64(try byte()))
        case 0x80: return .bytes(try bigEndian(byteCount: 4))
        case 0x81: return .bytes(try bigEndian(byteCount: 8))
        case 0xC0...0xC2: return .number(1 << (first & 0x3F))
        case 0xC3: return .compressed
        default: throw badFormat
        }
    }

    mutating func text() throws -> Bytes {
        switch try anyLength() {
        case .bytes(let count): return Array(try take(count))
        case .number(let byteCount): return Array(String(try number(byteCount: byteCount)).utf8)
        case .compressed:
            let (count, fullCount) = (try length(), try length())
            let bytes = try take(count)
            guard fullCount <= room else {
                throw RequestError("ERR the payload becomes longer than a write may be, with a text of \(fullCount) bytes")
            }
            room -= Int(fullCount)
            return try Self.expanded(bytes, to: Int(fullCount))
        }
    }

    /// LZF: a byte below 32 says how many bytes follow, less 1. Any other says how many to repeat, and from how far back.
    private static func expanded(_ bytes: ArraySlice<UInt8>, to fullCount: Int) throws -> Bytes {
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
                // The source may overlap the bytes that it appends.
                for _ in 0..<count { result.append(result[result.count - distance]) }
            }
        }
        try require(result.count == fullCount)
        return result
    }

    /// Each element takes at least one byte, so that a wrong count fails soon.
    mutating func list<Element>(_ element: (inout RDBReader) throws -> Element) throws -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try length()) { elements.append(try element(&self)) }
        return elements
    }

    // MARK: - Values

    mutating func value(_ type: RDBType) throws -> RDBValue {
        switch type {
        case .string: return .string(try text())
        case .list: return .list(try list { try $0.text() })
        case .ziplistList: return .list(try ziplist())
        case .ziplistsList: return .list(Array(try list { try $0.ziplist() }.joined()))
        case .packedList: return .list(Array(try list { try $0.quicklistNode() }.joined()))
        case .set: return .set(try list { try $0.text() })
        case .numberSet: return .set(try PackedList.numbers(try text()))
        case .packedSet: return .set(try listpack())
        case .sortedSet: return .sortedSet(try list { try Self.member($0.text(), Double(bitPattern: $0.bits())) })
        case .oldSortedSet: return .sortedSet(try list { try Self.member($0.text(), $0.scoreAsText()) })
        case .ziplistSortedSet, .packedSortedSet:
            let items = type == .packedSortedSet ? try listpack() : try ziplist()
            return .sortedSet(try Self.starts(in: items, every: 2).map { try Self.member(items[$0], Self.score(items[$0 + 1][...])) })
        case .hash: return .hash(try list { try RDBValue.Field(name: $0.text(), value: $0.text()) })
        case .ziplistHash, .packedHash:
            let items = type == .packedHash ? try listpack() : try ziplist()
            return .hash(try Self.starts(in: items, every: 2).map { RDBValue.Field(name: items[$0], value: items[$0 + 1]) })
        case .hashWithTimes:
            let firstExpiry = try number(byteCount: 8)
            return .hash(try list { try $0.field(after: firstExpiry) })
        case .packedHashWithTimes:
            _ = try take(8)
            let items = try listpack()
            return .hash(
                try Self.starts(in: items, every: 3).map {
                    RDBValue.Field(
                        name: items[$0], value: items[$0 + 1], expiresAt: Int64(String(decoding: items[$0 + 2], as: UTF8.self)) ?? 0)
                })
        case .oldStream, .stream, .newStream: return .stream(try stream(type))
        }
    }

    mutating func listpack() throws -> [Bytes] { try PackedList.listpack(try text()) }
    private mutating func ziplist() throws -> [Bytes] { try PackedList.ziplist(try text()) }

    /// Form 1 holds a single element, and form 2 a listpack.
    private mutating func quicklistNode() throws -> [Bytes] {
        let form = try length()
        try require(1...2 ~= form)
        return form == 1 ? [try text()] : try listpack()
    }

    /// The index at which each pair or triple begins.
    private static func starts(in items: [Bytes], every step: Int) throws -> StrideTo<Int> {
        try require(items.count.isMultiple(of: step))
        return stride(from: 0, to: items.count, by: step)
    }

    private static func member(_ name: Bytes, _ score: Double?) throws -> RDBValue.Member {
        guard let score, !score.isNaN else { throw badFormat }
        return RDBValue.Member(name: name, score: Score(score))
    }

    private static func score(_ text: ArraySlice<UInt8>) -> Double? { Double(String(decoding: text, as: UTF8.self)) }

    private mutating func scoreAsText() throws -> Double? {
        let byteCount = try byte()
        return byteCount == 254 ? .infinity : byteCount == 255 ? -.infinity : Self.score(try take(byteCount))
    }

    /// A field begins with its distance from the first expiry time, plus 1. It has 0 there if it has no TTL.
    private mutating func field(after firstExpiry: Int64) throws -> RDBValue.Field {
        guard firstExpiry >= 0, let distance = Int64(exactly: try length()), distance - 1 <= .max - firstExpiry else { throw badFormat }
        return try RDBValue.Field(name: text(), value: text(), expiresAt: distance == 0 ? 0 : firstExpiry + (distance - 1))
    }
}
