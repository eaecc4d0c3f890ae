import DecreeRESP

/// The reply to a command, as a Redis client gets it in RESP2. Maps are flat arrays, and scores are strings.
public enum DecreeReply: Hashable, Sendable {
    case null
    case integer(Int64)
    /// A value, or a status such as `OK`.
    case bytes([UInt8])
    case array([DecreeReply])
    /// An error inside an array that a script returned. Any other error is thrown.
    case error(String)

    /// The reply as text, or nil unless it is `bytes`. Bytes that are not UTF-8 are replaced.
    public var string: String? { if case .bytes(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil } }
}

extension DecreeReply {
    /// Parses and consumes the first reply in `rest`. Returns nil if there is none.
    init?(takenFrom rest: inout UnsafeRawBufferPointer) {
        guard let (line, end) = try? ReplyLine.first(in: rest, itemsMax: .max) else { return nil }
        rest = UnsafeRawBufferPointer(rebasing: rest[end...])
        switch line {
        case .null: self = .null
        case .integer(let number): self = .integer(number)
        case .simple(let text): self = .bytes(Array(text))
        case .error(let text): self = .error(String(decoding: text, as: UTF8.self))
        case .bulk(let count):
            self = .bytes(Array(rest.prefix(count)))
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(count + 2))
        case .array(let count):
            var items: [DecreeReply] = []
            while items.count < count {
                guard let item = DecreeReply(takenFrom: &rest) else { return nil }
                items.append(item)
            }
            self = .array(items)
        }
    }
}
