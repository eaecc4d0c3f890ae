/// A RESP command that a load sends instead of SET or GET, and the reply that it must get.
package struct CommandTemplate: Hashable, Sendable {
    package enum Word: Hashable, Sendable, ExpressibleByStringLiteral {
        case text([UInt8])
        /// The operation's key plus a suffix. The result is in the same shard, but does not collide with keys of other types.
        case key(suffix: [UInt8])
        /// The first key of the load, which all operations share.
        case sharedKey(suffix: [UInt8])
        /// The number of the operation's key, plus an offset.
        case number(plus: Int)
        case value

        package init(stringLiteral text: String) { self = .text(Array(text.utf8)) }

        package static func key(_ suffix: String) -> Word { .key(suffix: Array(suffix.utf8)) }
        package static func sharedKey(_ suffix: String) -> Word { .sharedKey(suffix: Array(suffix.utf8)) }
    }

    let words: [Word]
    let reply: ExpectedReply

    package init(_ words: [Word], reply: ExpectedReply) {
        self.words = words
        self.reply = reply
    }
}

/// The reply that makes an operation a success.
package enum ExpectedReply: Hashable, Sendable {
    case done
    /// A value of the load's size.
    case value
    case integer(atLeast: Int)
    case strings(Int)
    /// One string for each of this many keys, starting at the operation's key. There are fewer near the end of the key space.
    case range(Int)

    func matches(_ reply: Response, key: Int, _ settings: borrowing LoadSettings) -> Bool {
        switch self {
        case .done: return reply == .done
        case .value:
            guard settings.wireProtocol == .etcd else { return reply.valueLength == settings.valueSize }
            // etcd's gateway omits an empty value.
            return reply.valueLength ?? 0 == EtcdDialect.base64Length(settings.valueSize)
        case .integer(let least):
            guard case .integer(let number) = reply else { return false }
            return number >= least
        case .strings(let count): return reply == .strings(count)
        case .range(let count): return reply == .strings(min(count, settings.keys.count - key))
        }
    }
}

extension Response {
    fileprivate var valueLength: Int? { if case .value(let range) = self { range.count } else { nil } }
}
