import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState
import NIOCore

/// An event loop's `ProcedureRows`, for a thread that waits for them.
final class FetchedRows {
    /// So many keys that are fetched together count as one more trip.
    private static let keysOfThreadSwitch = 4

    let featureLevel: UInt16
    let overtime: ScriptTimeLimitExtension?
    private let thread: any ScriptThread
    private let rows: NIOLoopBound<any ProcedureRows>
    /// The rows that trips have brought.
    private var known: [Key: FetchedRow] = [:]
    /// The collections of which all elements are here.
    private var whole: [UInt64: [Element]] = [:]
    private var threadSwitchesBeforeView: Int
    private var view: ScriptTableView?
    private(set) var waitedTime: TimeAmount = .zero
    /// Whether a key has been taken for absent without a read. The run is then thrown away.
    private(set) var hasGuessed: Bool = false

    init(
        _ rows: NIOLoopBound<any ProcedureRows>, level: UInt16, threadSwitchesBeforeView: Int, overtime: ScriptTimeLimitExtension?,
        thread: any ScriptThread
    ) {
        self.overtime = overtime
        self.threadSwitchesBeforeView = threadSwitchesBeforeView
        self.rows = rows
        featureLevel = level
        self.thread = thread
    }

    deinit { view?.close() }

    /// Whether keys that are read together cost less than one by one.
    var switchesThreads: Bool { view == nil }

    /// Returns a row that has been fetched, or that the view has.
    func row(of key: Key) throws -> FoundRow? { try view == nil ? known[key]?.row : view?.row(of: key) }

    /// Fetches the keys that are not known yet, in one trip.
    func fetch(_ keys: [Key]) throws {
        guard switchesThreads else { return }
        let missing: [Key] = keys.filter { known[$0] == nil }
        guard !missing.isEmpty else { return }
        countThreadSwitch()
        guard switchesThreads else { return }
        let found: [FetchedRow] = try wait { [rows] in rows.value.fetchRows(missing, completion: $0) }
        // The view has to come before the script has claimed so many keys that it gets all.
        if threadSwitchesBeforeView > 0 {
            threadSwitchesBeforeView = max(1, threadSwitchesBeforeView - missing.count / Self.keysOfThreadSwitch)
        }
        for (key, row) in zip(missing, found) {
            known[key] = row
            hasGuessed = hasGuessed || row.isDryRunPlaceholder
            if case .collection(let collection)? = row.row?.content { whole[collection.id] = row.prefetchedElements }
        }
    }

    /// The shards' clocks may differ, and a TTL has to last by the clock of its key's shard. This also reads the command's keys together.
    func time(for command: Command) throws -> UInt64? {
        let keys: [Key] = command.usedKeys
        try fetch(keys)
        return keys.first.flatMap { known[$0]?.expiryClockMilliseconds }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        if let view { return try view.element(at: subkey, of: collection) }
        return try elements(in: ElementRange(from: subkey, to: subkey.appending(0)), of: collection, limit: 1).first?.value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        countThreadSwitch()
        if let view { return try view.elements(in: range, of: collection, limit: limit) }
        guard let all = whole[collection] else {
            guard let found = [Element](try answer(.elements(of: collection, range, limit: limit))) else { throw RowsUnavailable() }
            return found
        }
        let found: [Element] = all.filter { !$0.subkey.precedes(range.lower) && $0.subkey.precedes(range.upper) }
        return Array((range.isReversed ? found.reversed() : found).prefix(max(limit, 0)))
    }

    func answer(_ query: Query) throws -> Outcome { try wait { [rows] in rows.value.answer(query, completion: $0) } }

    private func countThreadSwitch() {
        threadSwitchesBeforeView -= 1
        if threadSwitchesBeforeView == 0 { view = try? wait { [rows] in rows.value.openTableView(completion: $0) } }
    }

    private func wait<Value: Sendable>(_ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) throws -> Value {
        let askedAt: NIODeadline = thread.now
        defer { waitedTime += thread.now - askedAt }
        guard let value: Value = thread.wait(on: rows.eventLoop, ask) else { throw RowsUnavailable() }
        return value
    }
}
