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
        let stored = FileReader(path: path, vfs: file.vfs, sums: file.sums)
        try stored.fitCache(byteCount: Self.pageCacheBytes)
        try stored.holdPresentState()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0))
    }

    /// Whether the memory of these rows still covers what the view's file lacks.
    func hasFile(of later: borrowing OverlaidRows) -> Bool { (later.stored.path, later.memory.batchCount) == (path, batchCount) }

    /// `memory` takes the place of the view's own.
    func read(over memory: OverlaidRows.Memory? = nil, _ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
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
        /// Such reads stand between writes. They share a view's file, and each has the changes of its own keys.
        case logged(LongRead, OverlaidRows.Memory?)
    }

    /// A view keeps memory, and keeps the write-ahead log from being begun anew.
    private static let viewsMax: Int = 4
    /// The views of logged reads keep little memory. They must not use up those of other clients' reads.
    private static let loggedViewsMax = 32

    /// Oldest first, each with the number of its reads that are not done. Reads share the view of an applied slot.
    private var views: Deque<(view: TableView, slot: Slot?, count: Int)> = []
    private var added: [(Read, TableView)] = []
    private var lastNumber: UInt64 = 0

    /// Returns false if there are too many views.
    func add(_ query: Query, at time: ReadTime, _ machine: StateMachine, over rows: borrowing OverlaidRows, slot: Slot) throws -> Bool {
        if views.last?.slot != slot {
            guard views.count(where: { $0.slot != nil }) < Self.viewsMax else { return false }
            views.append((try TableView(rows.memory, over: rows.stored), slot, 0))
        }
        lastNumber += 1
        addToLastView(.query(number: lastNumber, query, time, machine))
        return true
    }

    func add(_ read: LongRead, over rows: borrowing OverlaidRows) throws -> Bool {
        var part: OverlaidRows.Memory?
        if case .keys(let keys) = read.scope { part = try rows.memory(for: keys) }
        let hasFile = views.last?.view.hasFile(of: rows) == true
        let whole = rows.memory
        if part == nil || !hasFile {
            guard views.count < (part == nil ? Self.viewsMax : Self.loggedViewsMax) else { return false }
            // The process may be short of file descriptors.
            guard let view = try? TableView(part ?? whole, over: rows.stored) else { return false }
            views.append((view, nil, 0))
        }
        addToLastView(.logged(read, part))
        return true
    }

    private func addToLastView(_ read: Read) {
        views[views.count - 1].count += 1
        added.append((read, views[views.count - 1].view))
    }

    /// The caller has them answered in this order.
    func takeAdded() -> [(Read, TableView)] { added.isEmpty ? [] : exchange(&added, with: []) }

    func firstIsDone() {
        views[0].count -= 1
        if views[0].count == 0 { views.removeFirst() }
    }
}
