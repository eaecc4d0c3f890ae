import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import NIOCore

/// The rows of all shards, for a thread that waits for their coordinator.
final class FetchedRows: RowSource {
    private let thread: any ScriptThread
    private let eventLoop: any EventLoop
    private let rows: NIOLoopBound<any CrossShardRows>
    private var known: [Key: CrossShardRow] = [:]
    /// The collections of which all elements are here.
    private var whole: [UInt64: [Element]] = [:]
    private(set) var networkTime: TimeAmount = .zero
    private(set) var hasGuessed: Bool = false

    init(_ rows: NIOLoopBound<any CrossShardRows>, on eventLoop: any EventLoop, thread: any ScriptThread) {
        self.rows = rows
        self.eventLoop = eventLoop
        self.thread = thread
    }

    var featureLevel: UInt16 { FeatureLevel.v3.rawValue }

    func find(_ keys: [Key]) throws -> [FoundRow?] {
        let missing: [Key] = keys.filter { known[$0] == nil }
        if !missing.isEmpty {
            let found: [CrossShardRow] = try wait { [rows] in rows.value.find(missing, completion: $0) }
            for (key, row) in zip(missing, found) {
                known[key] = row
                hasGuessed = hasGuessed || row.isGuess
                if case .collection(let collection)? = row.row?.content { whole[collection.id] = row.elements }
            }
        }
        return keys.map { known[$0]?.row }
    }

    /// The shards' clocks may differ, and a TTL has to last by the clock of its key's shard. This also reads the command's keys together.
    func time(for command: Command) throws -> UInt64? {
        let keys: [Key] = command.usedKeys
        _ = try find(keys)
        return keys.first.flatMap { known[$0]?.time }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard let all = whole[collection] else { return [Element](try answer(.elements(of: collection, range, limit: limit))) ?? [] }
        let found: [Element] = all.filter { !$0.subkey.precedes(range.lower) && $0.subkey.precedes(range.upper) }
        return Array((range.isReversed ? found.reversed() : found).prefix(max(limit, 0)))
    }

    func answer(_ query: Query) throws -> Outcome { try wait { [rows] in rows.value.answer(query, completion: $0) } }

    private func wait<Value: Sendable>(_ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) throws -> Value {
        let askedAt: NIODeadline = thread.now
        defer { networkTime += thread.now - askedAt }
        guard let value: Value = thread.wait(on: eventLoop, ask) else { throw RowsUnavailable() }
        return value
    }

    /// Only time limits a procedure on its own thread.
    func charge(_ steps: Int) {}
}
