import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState
import NIOCore

/// Fetches and caches rows for a cross-shard command. The command's thread blocks while the event loop fetches them (`CrossShardRowSource`).
final class FetchedRows {
    let featureLevel: UInt16
    private let thread: any ScriptThread
    private let rows: NIOLoopBound<any CrossShardRowSource>
    private var rowsByKey: [Key: FetchedRow] = [:]
    /// The elements of the collections that were prefetched in full.
    private var elementsByCollectionID: [UInt64: [Element]] = [:]
    private(set) var timeSpentFetching: TimeAmount = .zero
    /// Whether a key that was never fetched has been reported as absent. If so, the run's result is discarded.
    private(set) var isDryRun: Bool = false

    init(_ rows: NIOLoopBound<any CrossShardRowSource>, level: UInt16, thread: any ScriptThread) {
        self.rows = rows
        featureLevel = level
        self.thread = thread
    }

    /// Returns a row that has been fetched.
    func row(of key: Key) -> FoundRow? { rowsByKey[key]?.row }

    /// Fetches the keys that are not known yet, in one round trip.
    func fetch(_ keys: [Key]) throws {
        let missing = keys.filter { rowsByKey[$0] == nil }
        guard !missing.isEmpty else { return }
        let found = try wait { [rows] in rows.value.fetchRows(missing, completion: $0) }
        for (key, row) in zip(missing, found) {
            rowsByKey[key] = row
            isDryRun = isDryRun || row.isDryRunPlaceholder
            if case .collection(let collection)? = row.row?.content { elementsByCollectionID[collection.id] = row.prefetchedElements }
        }
    }

    /// Fetches the command's keys in one batch, and returns the current time of its first key's shard. The shards' clocks may differ, and a
    /// TTL must be measured by the clock of its key's shard.
    func time(for command: Command) throws -> UInt64? {
        let keys = command.usedKeys
        try fetch(keys)
        return keys.first.flatMap { rowsByKey[$0]?.expiryClockMilliseconds }
    }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try elements(in: ElementRange(from: subkey, to: subkey.appending(0)), of: collection, limit: 1).first?.value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard let all = elementsByCollectionID[collection] else {
            guard let found = [Element](try answer(.elements(of: collection, range, limit: limit))) else { throw RowsUnavailable() }
            return found
        }
        let found = all.filter { !$0.subkey.precedes(range.lower) && $0.subkey.precedes(range.upper) }
        return Array((range.isReversed ? found.reversed() : found).prefix(max(limit, 0)))
    }

    func answer(_ query: Query) throws -> Outcome { try wait { [rows] in rows.value.answer(query, completion: $0) } }

    private func wait<Value: Sendable>(_ ask: @escaping @Sendable (@escaping (Value?) -> Void) -> Void) throws -> Value {
        let askedAt = thread.now
        defer { timeSpentFetching += thread.now - askedAt }
        guard let value: Value = thread.wait(on: rows.eventLoop, ask) else { throw RowsUnavailable() }
        return value
    }
}
