/// A reply, independent of the protocol version in which it is written.
package enum Reply: Hashable, Sendable {
    case simple(String)
    /// An error. The text begins with the error's code, as in `ERR syntax error`.
    case error(String)
    case integer(Int64)
    /// A floating-point number as text. RESP2 sends it as a string.
    case decimal(String)
    case bulk([UInt8])
    case text(String)
    /// Text for people to read. RESP3 marks it as such.
    case verbatim(String)
    case null
    /// A null in place of an array. RESP2 encodes it differently from a null string.
    case nullArray
    case array([Reply])
    /// An array of strings and nulls. A long answer is written directly from the list, without a `Reply` for each string.
    case strings(StringList)
    /// Keys and values, alternating. RESP3 sends a map, and RESP2 a flat array.
    case map([Reply])
    /// A `map` whose keys and values are all strings.
    case stringMap(StringList)
    /// A RESP3 set. RESP2 sends it as an array.
    case set([Reply])
    /// A flat list of pairs. RESP3 writes each pair as a nested array, and RESP2 keeps the list flat.
    case pairs([Reply])
    /// Like `pairs`, for members and their scores. RESP3 marks the scores as numbers.
    case scoredMembers(StringList)
    /// Keys and values, alternating. RESP3 sends a map, and RESP2 an array of pairs.
    case mapOrPairs([Reply])
    /// An unsolicited message, or a reply to `SUBSCRIBE` and related commands. RESP2 sends it as an array.
    case push([Reply])
    /// A reply already encoded in the client's RESP version.
    case encoded([UInt8])

    package static var ok: Reply { .simple("OK") }

    package static func string(_ bytes: [UInt8]?) -> Reply { bytes.map(Reply.bulk) ?? .null }
    package static func strings(_ strings: [[UInt8]?]) -> Reply { .strings(StringList(strings)) }
    package static func number(_ value: Int64?) -> Reply { value.map(Reply.integer) ?? .null }

    /// The text of a simple string or a bulk string that `ReplyReader` has read.
    package var text: String? {
        switch self {
        case .simple(let text): text
        case .bulk(let bytes): String(decoding: bytes, as: UTF8.self)
        default: nil
        }
    }

    /// The items of an `array`; empty for any other reply.
    package var items: [Reply] { if case .array(let items) = self { items } else { [] } }

    /// The reply's approximate size in memory.
    package var byteCount: Int {
        switch self {
        case .simple(let text), .error(let text), .text(let text), .verbatim(let text), .decimal(let text): text.utf8.count + 16
        case .bulk(let bytes), .encoded(let bytes): bytes.count + 16
        case .strings(let strings), .stringMap(let strings), .scoredMembers(let strings): 16 + 16 * strings.count + strings.stringByteCount
        case .integer, .null, .nullArray: 16
        case .array(let items), .map(let items), .set(let items), .pairs(let items), .mapOrPairs(let items), .push(let items):
            items.reduce(16) { $0 + $1.byteCount }
        }
    }
}

package enum ProtocolVersion: Int64, Sendable {
    case resp2 = 2
    case resp3 = 3
}
