import DecreeBackup
import DecreeClient
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSharding

/// A key's history as readable text: one line for each change, with long values truncated.
struct HistoryText: HistoryFormat {
    private static let shownElementsMax = 8

    private let key: Key
    private(set) var hasLines = false

    init(_ key: Key) { self.key = key }

    mutating func text(of line: HistoryLine) -> String {
        hasLines = true
        let cause =
            switch line.cause {
            case .command: ShortCommandText.of(line.commands)
            case .expired: "(expired)"
            case .moved: "(moved to this shard)"
            case .snapshot: "(in a snapshot)"
            }
        let place = "\(TimeText.of(line.time))  \(line.node ?? "-")  \(line.name)"
        return PrintableText.line("\(place)  \(line.hasWaited ? "(has waited) " : "")\(cause)  ->  \(line.value.map(Self.text) ?? "?")")
            + "\n"
    }

    func ending(notes: [String]) -> String {
        let nothing = "no change of \(KeyText.quoted(Database.name(of: key))) in database \(Database(of: key).number)"
        let hint = key.contains(UInt8(ascii: "*")) ? ". The name is not a pattern: the view writes of decree sql finds keys" : ""
        return ((hasLines ? [] : [nothing + hint]) + notes).map { PrintableText.line($0) + "\n" }.joined()
    }

    private static func text(of value: KeyValue) -> String {
        let expiry = value.expiresAt.map { ", expires \(TimeText.of($0))" } ?? ""
        switch value.content {
        case .absent: return "(nil)"
        case .string(let bytes): return KeyText.quoted(bytes) + expiry
        case .collection(let kind, let count, let all):
            let changes = all.netChanges
            let elements = texts(of: changes.removed, sign: "-") + texts(of: changes.added, sign: changes.isWhole ? "" : "+")
            return "\(KeyKind(kind).name) of \(count)\(expiry)" + (elements.isEmpty ? "" : ": " + elements.joined(separator: " "))
        }
    }

    private static func texts(of elements: [DisplayedElement], sign: String) -> [String] {
        let rest = elements.count > shownElementsMax ? ["(\(elements.count - shownElementsMax) more)"] : []
        return (elements.prefix(shownElementsMax).map(text) + rest).map { sign + $0 }
    }

    private static func text(of element: DisplayedElement) -> String {
        switch element {
        case .field(let name, let value): "\(KeyText.quoted(name))=\(KeyText.quoted(value))"
        case .fieldExpiry(let name, let time): "(\(KeyText.quoted(name)) expires \(TimeText.of(time)))"
        case .member(let member): KeyText.quoted(member)
        case .scoredMember(let member, let score): "\(KeyText.quoted(member))=\(String(decoding: score, as: UTF8.self))"
        case .entry(let id, let fields):
            "\(String(decoding: id, as: UTF8.self))(\(fields.prefix(shownElementsMax).map(KeyText.quoted).joined(separator: " "))"
                + (fields.count > shownElementsMax ? " …)" : ")")
        }
    }
}
