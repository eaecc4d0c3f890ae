import RESP
import Rows

extension Outcome {
    /// An absent array within nested outcomes.
    static let nullArray: Outcome = .transaction(nil)

    static func count(_ number: UInt64) -> Outcome { .integer(Int64(clamping: number)) }

    /// One stream's part of the answer to `XREAD` or `XREADGROUP`. `index` is that of its key.
    static func entries(_ entries: [Outcome], ofStreamAt index: Int) -> Outcome { .items([.integer(Int64(index)), .items(entries)]) }
}

extension Reply {
    /// Nested outcomes become nested arrays.
    init(tree outcome: Outcome) {
        switch outcome {
        case .value(let value): self = .string(value)
        case .values(let values): self = .strings(values)
        case .integer(let number): self = .integer(number)
        case .integers(let numbers): self = .array(numbers.map(Reply.number))
        case .items(let items): self = .array(items.map(Reply.init(tree:)))
        case .transaction(nil): self = .nullArray
        case .done, .set, .page, .type, .transaction, .failed: self = .null
        }
    }
}

extension ReplyForm {
    static func items(_ make: @escaping @Sendable ([Outcome]) -> Reply?) -> ReplyForm {
        ReplyForm { if case .items(let items) = $0 { make(items) } else { nil } }
    }

    static let tree: ReplyForm = .items { Reply(tree: .items($0)) }

    static func entries(byStream keys: [Key]) -> ReplyForm {
        .items { streams in
            var pairs: [Reply] = []
            for stream in streams {
                guard case .items(let parts) = stream, parts.count == 2, case .integer(let index) = parts[0],
                    keys.indices.contains(Int(clamping: index))
                else { return nil }
                pairs += [.bulk(Database.name(of: keys[Int(index)])), Reply(tree: parts[1])]
            }
            return pairs.isEmpty ? .nullArray : .keyed(pairs)
        }
    }
}
