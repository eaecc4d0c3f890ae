import DecreeCommands
import DecreePaxos
import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeImport
import DecreeInspection
import DecreeRows
import DecreeSharding
import DecreeStorage
import Foundation

enum UndoAction: String, CaseIterable {
    case create, overwrite, delete
    /// The key already has its former value.
    case keep
    /// The key was, or may have been, written again after the command to undo, so it is left unchanged.
    case conflict
    /// The key is left unchanged, since the backup or node does not have its former value.
    case unknown

    init(_ action: KeyPlan.Action) { self = UndoAction(rawValue: action.rawValue) ?? .keep }

    var changesKey: Bool { self == .create || self == .overwrite || self == .delete }
}

/// Prints the commands of an undo as they are found, and then its keys. With `--json` it also writes all of them as one document
/// (docs/history.md, "JSON"), and the readable text goes to standard error.
final class UndoReport {
    private struct Command: Encodable {
        let time: String
        let node: String?
        let name: String
        let commands: [String]
        let isTransaction: Bool
    }

    private struct KeyAction: Encodable {
        let key: JSONBytes
        let database: UInt8
        let action: String
    }

    private static let bufferBytesMax = 32 << 10

    private let isJSON: Bool
    private let encoder = JSONEncoder()
    private var buffer = Bytes("{\"commands\":[".utf8)
    private var isListEmpty = true
    private var lineCount = 0
    private var commands: Set<ChosenCommands.ID> = []
    private var countsByName: [String: Int] = [:]
    private var transactionCount = 0
    private var notes: [String] = []
    /// The range of the reported commands' timestamps, in milliseconds since 1970. Nil if there are no commands.
    private var times: ClosedRange<UInt64>?

    init(isJSON: Bool) {
        self.isJSON = isJSON
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        if isJSON { StandardOutput.reserveForData() }
    }

    /// Reports a write. For a cross-shard transaction, this is called once for each of its writes.
    func add(_ write: TracedWrite, _ id: ChosenCommands.ID, hasOnlyEffects: Bool, in shard: String, from node: String?) throws {
        let stamp = write.origin.stamp.rawValue
        let all = write.mutation.loggedCommands
        let isTransaction = write.origin.transaction != nil || write.mutation.transaction != nil
        times.extend(to: stamp)
        if commands.insert(id).inserted {
            let name =
                hasOnlyEffects ? CommandChoice.Span.effectsOnlyCommandName : all.last.flatMap { CommandChoice.Span.names(of: $0).last }
            countsByName[name ?? "other", default: 0] += 1
            if isTransaction { transactionCount += 1 }
        }
        lineCount += 1
        guard isJSON || lineCount <= KeyPlan.listedKeysMax else { return }
        let texts = all.flatMap(\.writes).map(\.operation.redisText)
        let command = Command(
            time: TimeText.of(stamp), node: node, name: CommandName(shard: shard, write.origin).description,
            commands: texts.flatMap { $0.split(separator: "\n").map(String.init) }, isTransaction: isTransaction)
        if lineCount <= KeyPlan.listedKeysMax {
            printNow("\(command.time)  \(node ?? "-")  \(command.name)  \(ShortCommandText.of(texts))")
        }
        try addItem(command)
    }

    /// Formats command counts, most frequent first, such as `12 DEL, 1 SET`.
    static func text(of counts: [String: Int]) -> String {
        counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map { "\($1) \($0)" }.joined(separator: ", ")
    }

    func printCommandCounts() {
        guard let times else { return }
        if lineCount > KeyPlan.listedKeysMax { printNow("… and \(lineCount - KeyPlan.listedKeysMax) more lines, which --json lists") }
        printNow("commands: \(Self.text(of: countsByName)), from \(TimeText.of(times.lowerBound)) to \(TimeText.of(times.upperBound))")
        guard transactionCount > 0 else { return }
        note(
            "\(transactionCount) of them \(transactionCount == 1 ? "is" : "are") a transaction, a script or a command across shards: each is undone whole, in all its shards"
        )
    }

    /// Prints the first keys of each action, and the counts. `keys` must be sorted.
    func printPlan(_ keys: [Key], _ actions: [UndoAction]) {
        var counts: [String] = []
        for action in UndoAction.allCases {
            let own = zip(keys, actions).compactMap { $1 == action ? $0 : nil }
            if action != .keep { KeyPlan.lines(naming: own, as: action.rawValue).forEach(printNow) }
            if action == .conflict { counts.append(counted(own.count, "conflict")) }
            if action == .unknown, !own.isEmpty { counts.append("\(own.count) unknown") }
            if action.changesKey || action == .keep { counts.append("\(own.count) to \(action)") }
        }
        printNow("keys: " + counts.joined(separator: ", "))
    }

    func note(_ line: String) {
        notes.append(line)
        printNow(line)
    }

    /// Writes the rest of the JSON document. `isDone` says whether the actions were carried out, or only planned.
    func finish(_ keys: [Key], _ actions: [UndoAction], isDone: Bool) throws {
        guard isJSON else { return }
        buffer += "\n],\"keys\":[".utf8
        isListEmpty = true
        for (key, action) in zip(keys, actions) {
            try addItem(KeyAction(key: JSONBytes(Database.name(of: key)), database: Database(of: key).number, action: action.rawValue))
        }
        buffer += "\n],\"notes\":\(try json(notes)),\"isDone\":\(isDone)}\n".utf8
        try flush()
    }

    private func addItem(_ item: some Encodable) throws {
        guard isJSON else { return }
        buffer += "\(exchange(&isListEmpty, with: false) ? "" : ",")\n\(try json(item))".utf8
        if buffer.count >= Self.bufferBytesMax { try flush() }
    }

    private func json(_ value: some Encodable) throws -> String {
        PrintableText.json(String(decoding: try encoder.encode(value), as: UTF8.self))
    }

    private func flush() throws { try OutputFile.write(exchange(&buffer, with: []), to: STDOUT_FILENO, named: "standard output") }
}
