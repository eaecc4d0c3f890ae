import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DequeModule
import Synchronization

/// A table's rows as they were at one moment, for another thread: a copy of what is in memory, over a read transaction of its own.
final class TableView: RowsView {
    private let rows: Mutex<OverlaidRows>
    let path: String
    private let batchCount: Int

    private static let pageCacheBytes: Int = 4 << 20

    /// `memory` has to cover whatever the file lacks at this moment.
    init(_ memory: OverlaidRows.Memory, over file: FileReader) throws {
        path = file.path
        batchCount = memory.batchCount
        let stored = FileReader(path: path, vfs: file.vfs, checksums: file.checksums)
        try stored.fitCache(byteCount: Self.pageCacheBytes)
        try stored.holdPresentState()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0))
    }

    /// Whether the memory of these rows still covers what the view's file lacks.
    func hasFile(of later: borrowing OverlaidRows) -> Bool { (later.stored.path, later.memory.batchCount) == (path, batchCount) }

    /// `memory` takes the place of the view's own.
    fileprivate func read(over memory: OverlaidRows.Memory?, _ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
        try rows.withLock { rows in
            guard let memory else { return try body(rows) }
            return try body(OverlaidRows(memory, over: rows.stored, cachedBytesMax: 0))
        }
    }

    func row(of key: Key) throws -> FoundRow? { try rows.withLock { try $0.found(at: key, reading: .max) } }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try rows.withLock { try $0.element(at: subkey, of: collection) }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try rows.withLock { try $0.elements(in: range, of: collection, limit: limit) }
    }
}

/// Reads that would hold up the table's thread. Each gets a view of the rows as of its turn, so it keeps its order with all other commands.
/// Confined to the table's thread.
final class LongReadViews {
    enum Read: Sendable {
        case query(number: UInt64, Query, ReadTime, StateMachine)
        case logged(LongRead)
    }

    /// The state that a read sees. Reads between writes share a view's file, and each has the changes of its own keys in `part`.
    struct Source: Sendable {
        let view: TableView
        let part: OverlaidRows.Memory?

        func read(_ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome { try view.read(over: part, body) }
    }

    /// A view keeps memory, and keeps the write-ahead log from being begun anew.
    private static let viewsMax: Int = 4
    /// Views without a whole copy of the changes keep little memory.
    private static let partViewsMax = 32
    /// The table's thread looks up each key of a query's part.
    private static let partKeysMax = 16
    /// Each part may keep its own copy of a collection's changes.
    private static let partReadsMax = 256

    /// Oldest first, each with the number of its reads that are not done. Reads share the view of an applied slot.
    private var views: Deque<(view: TableView, slot: Slot?, count: Int)> = []
    private var added: [(Read, Source)] = []
    private var lastNumber: UInt64 = 0

    /// Returns false if there are too many views.
    func add(_ query: Query, at time: ReadTime, _ machine: StateMachine, over rows: borrowing OverlaidRows, slot: Slot) throws -> Bool {
        let read = Read.query(number: lastNumber + 1, query, time, machine)
        if views.last?.slot != slot, views.count(where: { $0.slot != nil }) < Self.viewsMax {
            views.append((try TableView(rows.memory, over: rows.stored), slot, 0))
        }
        if views.last?.slot == slot {
            addToLastView(read, part: nil)
        } else {
            guard let keys = partKeys(of: query), add(read, part: try rows.memory(for: keys), over: rows) else { return false }
        }
        lastNumber += 1
        return true
    }

    func add(_ read: LongRead, over rows: borrowing OverlaidRows) throws -> Bool {
        guard case .keys(let keys) = read.scope else { return add(.logged(read), part: nil, over: rows) }
        return add(.logged(read), part: try rows.memory(for: keys), over: rows)
    }

    private func partKeys(of query: Query) -> KeySet? {
        // A coordinator may read a collection that its key no longer names.
        if case .part = query { return nil }
        guard query.isOfClient, views.reduce(0, { $0 + $1.count }) < Self.partReadsMax else { return nil }
        guard query.keys.all.count <= Self.partKeysMax, case .keys(let keys) = KeyScope(readBy: query) else { return nil }
        return keys
    }

    private func add(_ read: Read, part: OverlaidRows.Memory?, over rows: borrowing OverlaidRows) -> Bool {
        let hasFile = views.last?.view.hasFile(of: rows) == true
        let whole = rows.memory
        if part == nil || !hasFile {
            guard views.count < (part == nil ? Self.viewsMax : Self.partViewsMax) else { return false }
            // The process may be short of file descriptors.
            guard let view = try? TableView(part ?? whole, over: rows.stored) else { return false }
            views.append((view, nil, 0))
        }
        addToLastView(read, part: part)
        return true
    }

    private func addToLastView(_ read: Read, part: OverlaidRows.Memory?) {
        views[views.count - 1].count += 1
        added.append((read, Source(view: views[views.count - 1].view, part: part)))
    }

    /// The caller has them answered in this order.
    func takeAdded() -> [(Read, Source)] { added.isEmpty ? [] : exchange(&added, with: []) }

    func firstIsDone() {
        views[0].count -= 1
        if views[0].count == 0 { views.removeFirst() }
    }
}
