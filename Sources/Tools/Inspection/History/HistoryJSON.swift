import DecreeBackup
import DecreeClient
import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeSharding
import Foundation

/// A key's history as one JSON document, with a line for each change (docs/history.md, "JSON"). Fields are only ever added.
struct HistoryJSON: HistoryFormat {
    private struct Change: Encodable {
        let time: String
        let node: String?
        let shard: String
        let slot: UInt64
        let position: Int?
        let name: String
        let cause: String
        let hasWaited: Bool
        let commands: [String]
        var type = "unknown"
        var value: Text?
        var expiresAt: String?
        var count: UInt64?
        var isWhole: Bool?
        var added: [Item]?
        var removed: [Item]?
    }

    private struct Item: Encodable {
        var name: Text?
        var value: Text?
        var fields: [Text]?
        var expiresAt: String?
    }

    private typealias Text = JSONBytes

    private static let documentPrefix = "{\"changes\":["

    private(set) var hasLines = false
    private let encoder = JSONEncoder()

    init() { encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes] }

    mutating func text(of line: HistoryLine) throws -> String {
        var change = Change(
            time: TimeText.of(line.time), node: line.node, shard: line.shard, slot: line.slot.rawValue, position: line.position,
            name: line.name.description, cause: line.cause.rawValue,
            hasWaited: line.hasWaited,
            commands: line.commands.flatMap { $0.split(separator: "\n").map(String.init) },
            expiresAt: line.value?.expiresAt.map(TimeText.of))
        switch line.value?.content {
        case nil: break
        case .absent: change.type = "none"
        case .string(let bytes):
            change.type = KeyKind.string.name
            change.value = Text(bytes)
        case .collection(let kind, let count, let all):
            let changes = all.netChanges
            change.type = KeyKind(kind).name
            change.count = count
            change.isWhole = changes.isWhole
            change.added = changes.added.map(Self.item)
            change.removed = changes.removed.map(Self.item)
        }
        return (exchange(&hasLines, with: true) ? "," : Self.documentPrefix) + "\n" + (try json(change))
    }

    func ending(notes: [String]) throws -> String { "\(hasLines ? "" : Self.documentPrefix)\n],\"notes\":\(try json(notes))}\n" }

    private func json(_ value: some Encodable) throws -> String {
        PrintableText.json(String(decoding: try encoder.encode(value), as: UTF8.self))
    }

    private static func item(of element: DisplayedElement) -> Item {
        switch element {
        case .field(let name, let value), .scoredMember(let name, let value): Item(name: Text(name), value: Text(value))
        case .fieldExpiry(let name, let time): Item(name: Text(name), expiresAt: TimeText.of(time))
        case .member(let member): Item(value: Text(member))
        case .entry(let id, let fields): Item(name: Text(id), fields: fields.map(Text.init))
        }
    }
}
