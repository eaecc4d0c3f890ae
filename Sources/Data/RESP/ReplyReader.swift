package struct MalformedReply: Error, Hashable {
    /// The beginning of the malformed line.
    package let start: String

    package init(_ bytes: some Sequence<UInt8>) {
        start = String(decoding: Array(bytes.prefix(80).prefix { $0 != UInt8(ascii: "\r") && $0 != UInt8(ascii: "\n") }), as: UTF8.self)
    }
}

/// The first line of a reply. It is parsed in place without allocating, which is cheap enough for a load generator.
package enum ReplyLine {
    case simple(UnsafeRawBufferPointer)
    case error(UnsafeRawBufferPointer)
    case integer(Int64)
    case null
    /// A bulk string's header: this many bytes and a line break follow.
    case bulk(Int)
    /// An array's header: this many replies follow.
    case array(Int)

    /// The line at the start of `bytes`, and its length with the line break. Nil while it is incomplete.
    package static func first(in bytes: UnsafeRawBufferPointer, itemsMax: Int64 = 1 << 16) throws(MalformedReply) -> (
        line: ReplyLine, end: Int
    )? {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\r")), end + 1 < bytes.count else { return nil }
        let text = UnsafeRawBufferPointer(rebasing: bytes[..<end].dropFirst())
        switch (Unicode.Scalar(bytes[0]), Int64(digits: text)) {
        case ("+", _): return (.simple(text), end + 2)
        case ("-", _): return (.error(text), end + 2)
        case (":", let number?): return (.integer(number), end + 2)
        case ("_", _), ("$", -1), ("*", -1): return (.null, end + 2)
        case ("$", let count?) where 0...1 << 32 ~= count: return (.bulk(Int(count)), end + 2)
        case ("*", let count?) where 0...itemsMax ~= count: return (.array(Int(count)), end + 2)
        default: throw MalformedReply(bytes)
        }
    }
}

/// Parses replies in RESP2 from bytes as they arrive.
package struct ReplyReader {
    private static let depthMax: Int = 8
    package let bulkBytesMax: Int

    private var bytes: [UInt8] = []
    private var position: Int = 0

    package init(bulkBytesMax: Int = 16 << 20) { self.bulkBytesMax = bulkBytesMax }

    /// The number of received bytes that are not yet part of a complete reply.
    package var unparsedByteCount: Int { bytes.count - position }

    package mutating func append(_ more: UnsafeRawBufferPointer) {
        if position == bytes.count {
            bytes.removeAll(keepingCapacity: true)
            position = 0
        }
        bytes.append(contentsOf: more)
    }

    /// The next complete reply; nil if more bytes are needed.
    package mutating func next() throws(MalformedReply) -> Reply? {
        var end = position
        let reply = try bytes.span.withUnsafeBytes { (bytes) throws(MalformedReply) in try self.reply(in: bytes, at: &end, depth: 0) }
        if reply != nil { position = end }
        return reply
    }

    package mutating func next<Answer>(
        _ parse: (UnsafeBufferPointer<UInt8>) throws(MalformedReply) -> (Answer, end: Int)?
    ) throws(MalformedReply) -> Answer? {
        guard let (answer, end) = try bytes[position...].withUnsafeBufferPointer(parse) else { return nil }
        position += end
        return answer
    }

    private func reply(in bytes: UnsafeRawBufferPointer, at position: inout Int, depth: Int) throws(MalformedReply) -> Reply? {
        let rest = UnsafeRawBufferPointer(rebasing: bytes[position...])
        guard let (line, end) = try ReplyLine.first(in: rest) else { return nil }
        position += end
        switch line {
        case .simple(let text): return .simple(String(decoding: text, as: UTF8.self))
        case .error(let text): return .error(String(decoding: text, as: UTF8.self))
        case .integer(let number): return .integer(number)
        case .null: return .null
        case .bulk(let count) where count <= bulkBytesMax:
            position += count + 2
            return position <= bytes.count ? .bulk(Array(rest[end..<end + count])) : nil
        case .array(let count) where depth < Self.depthMax:
            var items: [Reply] = []
            while items.count < count, let item = try reply(in: bytes, at: &position, depth: depth + 1) { items.append(item) }
            return items.count == count ? .array(items) : nil
        case .bulk, .array: throw MalformedReply(rest)
        }
    }
}
