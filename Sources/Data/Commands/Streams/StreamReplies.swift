import DecreeRESP
import DecreeRows

extension Outcome {
    /// An absent array within nested outcomes.
    static let nullArray: Outcome = .transaction(nil)

    static func count(_ number: UInt64) -> Outcome { .integer(Int64(clamping: number)) }

    /// One stream's part of the answer to `XREAD` or `XREADGROUP`. `index` is that of its key.
    static func entries(_ entries: [Outcome], ofStreamAt index: Int) -> Outcome { .items([.integer(Int64(index)), .items(entries)]) }
}

extension Reply {
    /// Nested outcomes become nested arrays.
    init(nested outcome: Outcome) {
        switch outcome {
        case .value(let value): self = .string(value)
        case .values(let values): self = .strings(values)
        case .integer(let number): self = .integer(number)
        case .integers(let numbers): self = .array(numbers.map(Reply.number))
        case .items(let items): self = .array(items.map(Reply.init(nested:)))
        case .transaction(nil): self = .nullArray
        case .done, .set, .page, .type, .transaction, .failed: self = .null
        }
    }
}

extension ReplyForm {
    static func items(_ make: @escaping @Sendable ([Outcome]) -> Reply?) -> ReplyForm {
        ReplyForm { if case .items(let items) = $0 { make(items) } else { nil } }
    }

    static let nested: ReplyForm = .items { Reply(nested: .items($0)) }

    /// Adds the `NOGROUP` error for a command that does not distinguish a missing key from a missing group. It lists all keys, since the
    /// outcome does not say which one failed.
    func withNoGroupError(group: Bytes, orKeys keys: [Key], suffix: String = "") -> ReplyForm {
        withErrorText(.noGroup, as: "NOGROUP No such key \(Self.quoted(keys: keys)) or consumer group \(Self.quoted(group))\(suffix)")
    }

    /// Adds the `NOGROUP` error for a command that has a separate error for a missing key.
    func withNoGroupError(group: Bytes, of key: Key) -> ReplyForm {
        withErrorText(.noGroup, as: "NOGROUP No such consumer group \(Self.quoted(group)) for key name \(Self.quoted(keys: [key]))")
    }

    private static func quoted(_ name: Bytes) -> String { "'\(String(decoding: name, as: UTF8.self))'" }
    private static func quoted(keys: [Key]) -> String { keys.map { quoted(Database.name(of: $0)) }.joined(separator: " or ") }

    static func entries(byStream keys: [Key]) -> ReplyForm {
        .items { streams in
            var pairs: [Reply] = []
            for stream in streams {
                guard case .items(let parts) = stream, parts.count == 2, case .integer(let index) = parts[0],
                    keys.indices.contains(Int(clamping: index))
                else { return nil }
                pairs += [.bulk(Database.name(of: keys[Int(index)])), Reply(nested: parts[1])]
            }
            return pairs.isEmpty ? .nullArray : .mapOrPairs(pairs)
        }
    }
}
