import KeyValue

/// Reads what Redis has in its database files, and throws `badFormat` for bytes that no Redis writes.
struct DumpReader {
    private var rest: ArraySlice<UInt8>
    /// How many bytes compressed text may still become.
    private var room: Int

    private enum Length {
        case bytes(UInt64)
        /// A number of so many bytes, which stands for its digits.
        case number(Int)
        case compressed
    }

    init(_ bytes: ArraySlice<UInt8>, room: Int) {
        rest = bytes
        self.room = room
    }

    var isAtEnd: Bool { rest.isEmpty }

    // MARK: - Parts

    mutating func byte() throws(RequestError) -> UInt8 {
        guard let byte = rest.popFirst() else { throw .badFormat }
        return byte
    }

    mutating func take(_ count: some BinaryInteger) throws(RequestError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= rest.count else { throw .badFormat }
        defer { rest = rest.dropFirst(Int(count)) }
        return rest.prefix(Int(count))
    }

    /// Little-endian, with its sign.
    mutating func number(byteCount: Int) throws(RequestError) -> Int64 {
        let bits = try take(byteCount).reversed().reduce(0 as Int64) { $0 << 8 | Int64($1) }
        let unused = 64 - 8 * byteCount
        return (bits << unused) >> unused
    }

    mutating func bigEndian(byteCount: Int) throws(RequestError) -> UInt64 { try take(byteCount).reduce(0) { $0 << 8 | UInt64($1) } }

    mutating func length() throws(RequestError) -> UInt64 {
        guard case .bytes(let length) = try anyLength() else { throw .badFormat }
        return length
    }

    private mutating func anyLength() throws(RequestError) -> Length {
        let first = try byte()
        switch first {
        case ..<0x40: return .bytes(UInt64(first))
        case ..<0x80: return .bytes(UInt64(first & 0x3F) << 8 | UInt64(try byte()))
        case 0x80: return .bytes(try bigEndian(byteCount: 4))
        case 0x81: return .bytes(try bigEndian(byteCount: 8))
        case 0xC0...0xC2: return .number(1 << (first & 0x3F))
        case 0xC3: return .compressed
        default: throw .badFormat
        }
    }

    mutating func text() throws(RequestError) -> [UInt8] {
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
    private static func expanded(_ bytes: ArraySlice<UInt8>, to fullCount: Int) throws(RequestError) -> [UInt8] {
        var reader = DumpReader(bytes, room: 0)
        var result: [UInt8] = []
        result.reserveCapacity(fullCount)
        while !reader.isAtEnd {
            let control = try reader.byte()
            if control < 32 {
                result += try reader.take(control + 1)
            } else {
                var count = Int(control >> 5) + 2
                if count == 9 { count += Int(try reader.byte()) }
                let distance = Int(control & 0x1F) << 8 + Int(try reader.byte()) + 1
                guard distance <= result.count, result.count + count <= fullCount else { throw .badFormat }
                // What is repeated may reach into what it adds.
                for _ in 0..<count { result.append(result[result.count - distance]) }
            }
        }
        guard result.count == fullCount else { throw .badFormat }
        return result
    }

    /// Each takes a byte at least, so that a wrong length ends soon.
    mutating func list<Element>(_ element: (inout DumpReader) throws(RequestError) -> Element) throws(RequestError) -> [Element] {
        var elements: [Element] = []
        for _ in 0..<(try length()) { elements.append(try element(&self)) }
        return elements
    }

    // MARK: - Values

    mutating func contents(_ type: DumpedType) throws(RequestError) -> KeyContents {
        switch type {
        case .string: return .string(try text())
        case .list: return .collection(.list, numbers: [], items: try texts())
        case .set: return .collection(.set, numbers: [], items: try texts())
        case .hash:
            let pairs = try list { (reader) throws(RequestError) in [try reader.text(), try reader.text()] }
            return .collection(.hash, numbers: [], items: Array(pairs.joined()))
        case .sortedSet:
            return try sortedSet { (reader) throws(RequestError) in Double(bitPattern: UInt64(bitPattern: try reader.number(byteCount: 8)))
            }
        case .oldSortedSet: return try sortedSet { (reader) throws(RequestError) in try reader.scoreAsText() }
        case .ziplistList: return .collection(.list, numbers: [], items: try PackedList.ziplist(try text()))
        case .ziplistSortedSet: return try Self.sortedSet(try PackedList.ziplist(try text()))
        case .ziplistHash: return try Self.hash(try PackedList.ziplist(try text()))
        case .ziplistsList:
            let parts = try list { (reader) throws(RequestError) in try PackedList.ziplist(try reader.text()) }
            return .collection(.list, numbers: [], items: Array(parts.joined()))
        case .numberSet: return .collection(.set, numbers: [], items: try PackedList.numbers(try text()))
        case .packedHash: return try Self.hash(try PackedList.listpack(try text()))
        case .packedSortedSet: return try Self.sortedSet(try PackedList.listpack(try text()))
        case .packedSet: return .collection(.set, numbers: [], items: try PackedList.listpack(try text()))
        case .packedList:
            let parts = try list { (reader) throws(RequestError) in
                // 1: a single element; 2: several.
                let form = try reader.length()
                guard 1...2 ~= form else { throw .badFormat }
                let text = try reader.text()
                return form == 1 ? [text] : try PackedList.listpack(text)
            }
            return .collection(.list, numbers: [], items: Array(parts.joined()))
        case .hashWithTimes: return try hashWithTimes()
        case .packedHashWithTimes:
            _ = try take(8)
            let all = try PackedList.listpack(try text())
            guard all.count.isMultiple(of: 3) else { throw .badFormat }
            let fields = stride(from: 0, to: all.count, by: 3)
            let times = fields.map { Int64(String(decoding: all[$0 + 2], as: UTF8.self)) ?? 0 }
            return .collection(.hash, numbers: times, items: fields.flatMap { [all[$0], all[$0 + 1]] })
        case .oldStream, .stream, .newStream:
            let stream = try stream(type)
            guard stream.isConsistent else { throw .badFormat }
            return .collection(.stream, numbers: stream.numbers, items: stream.items)
        }
    }

    private mutating func texts() throws(RequestError) -> [[UInt8]] { try list { (reader) throws(RequestError) in try reader.text() } }

    private static func hash(_ items: [[UInt8]]) throws(RequestError) -> KeyContents {
        guard items.count.isMultiple(of: 2) else { throw .badFormat }
        return .collection(.hash, numbers: [], items: items)
    }

    private static func sortedSet(_ items: [[UInt8]]) throws(RequestError) -> KeyContents {
        guard items.count.isMultiple(of: 2) else { throw .badFormat }
        var (members, scores): ([[UInt8]], [Int64]) = ([], [])
        for place in stride(from: 0, to: items.count, by: 2) {
            guard let score = Double(String(decoding: items[place + 1], as: UTF8.self)), !score.isNaN else { throw .badFormat }
            members.append(items[place])
            scores.append(Score(score).operand)
        }
        return .collection(.sortedSet, numbers: scores, items: members)
    }

    private mutating func sortedSet(_ score: (inout DumpReader) throws(RequestError) -> Double) throws(RequestError) -> KeyContents {
        let members = try list { (reader) throws(RequestError) in
            let member = (name: try reader.text(), score: try score(&reader))
            guard !member.score.isNaN else { throw .badFormat }
            return member
        }
        return .collection(.sortedSet, numbers: members.map { Score($0.score).operand }, items: members.map(\.name))
    }

    private mutating func scoreAsText() throws(RequestError) -> Double {
        let byteCount = try byte()
        switch byteCount {
        case 254: return .infinity
        case 255: return -.infinity
        default:
            guard let score = Double(String(decoding: try take(byteCount), as: UTF8.self)) else { throw .badFormat }
            return score
        }
    }

    private static func instant(_ first: Int64, plus span: Int64) throws(RequestError) -> Int64 {
        let (sum, overflows) = first.addingReportingOverflow(span)
        guard !overflows else { throw .badFormat }
        return sum
    }

    private mutating func hashWithTimes() throws(RequestError) -> KeyContents {
        let first = try number(byteCount: 8)
        var (times, items): ([Int64], [[UInt8]]) = ([], [])
        for _ in 0..<(try length()) {
            guard first >= 0, let time = Int64(exactly: try length()) else { throw .badFormat }
            // Since the first time, and 1 more. 0 stands for none.
            times.append(time == 0 ? 0 : try Self.instant(first, plus: time - 1))
            items += [try text(), try text()]
        }
        return .collection(.hash, numbers: times, items: items)
    }
}
