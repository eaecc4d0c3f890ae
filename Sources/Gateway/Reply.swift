/// A reply, independent of the protocol version in which it is written.
indirect enum Reply: Hashable, Sendable {
    case simple(String)
    /// Begins with the error's code, as in `ERR syntax error`.
    case error(String)
    case integer(Int64)
    /// A number's digits. RESP2 has a string instead.
    case decimal(String)
    case bulk([UInt8])
    case text(String)
    /// Text for people to read. RESP3 marks it as such.
    case verbatim(String)
    case null
    /// In RESP2 an absent array is not the same as an absent string.
    case nullArray
    case array([Reply])
    /// Keys and values in turn. RESP2 has an array instead.
    case map([Reply])
    /// RESP2 has an array instead.
    case set([Reply])
    /// What comes unasked, and the replies to `SUBSCRIBE` and its relatives. RESP2 has an array instead.
    case push([Reply])
    /// In RESP already, in the client's version.
    case written([UInt8])

    static let ok = Reply.simple("OK")

    /// Its approximate size in memory.
    var byteCount: Int {
        switch self {
        case .simple(let text), .error(let text), .text(let text), .verbatim(let text), .decimal(let text): text.utf8.count + 16
        case .bulk(let bytes), .written(let bytes): bytes.count + 16
        case .integer, .null, .nullArray: 16
        case .array(let items), .map(let items), .set(let items), .push(let items): items.reduce(16) { $0 + $1.byteCount }
        }
    }
}

enum ProtocolVersion: Int64, Sendable {
    case resp2 = 2
    case resp3 = 3
}
