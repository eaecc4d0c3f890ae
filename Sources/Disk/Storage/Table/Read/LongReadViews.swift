import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DequeModule
import Synchronization

/// A table's rows as they were at one moment, for use on another thread: a copy of the changes in memory, over a read transaction of its
/// own.
final class TableView: RowsView {
    private let rows: Mutex<OverlaidRows>
    let path: String
    private let batchCount: Int

    private static let pageCacheBytes: Int = 4 << 20

    /// Opens the view. `memory` has to hold all changes that the file lacks at this moment.
    init(_ memory: OverlaidRows.Memory, over file: FileReader) throws {
        path = file.path
        batchCount = memory.batchCount
        let stored = FileReader(path: path, vfs: file.vfs, checksums: file.checksums)
        try stored.fitCache(byteCount: Self.pageCacheBytes)
        try stored.pinCurrentState()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0))
    }

    /// Whether the changes in `later` can be laid over this view's read transaction. They can if the file is the same, and no batch has
    /// been taken since the view was opened.
    func hasSameFileState(of later: borrowing OverlaidRows) -> Bool {
        (later.fileReader.path, later.memory.batchCount) == (path, batchCount)
    }

    /// Runs `body` on the view's rows. If `memory` is given, it replaces the view's own changes for this read.
    fileprivate func read(over memory: OverlaidRows.Memory?, _ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
        try rows.withLock { rows in
            guard let memory else { return try body(rows) }
            return try body(OverlaidRows(memory, over: rows.fileReader, cachedBytesMax: 0))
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

/// Assigns views to reads that are too long for the table's thread. Each read gets a view of the rows as of its position among the
/// commands, so it keeps its order although another thread answers it. Confined to the table's thread.
final class LongReadViews {
    enum Read: Sendable {
        case query(number: UInt64, Query, ReadTime, StateMachine)
        case logged(LongRead)
    }

    /// The state that one read sees. Reads with writes between them can share a view's read transaction: each then has the changes of its
    /// own keys in `keyChanges`.
    struct Source: Sendable {
        let view: TableView
        let keyChanges: OverlaidRows.Memory?

        func read(_ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome { try view.read(over: keyChanges, body) }
    }

    /// The most views with a whole copy of the changes. Each holds memory, and keeps the write-ahead log from being reset.
    private static let viewsMax: Int = 4
    /// The limit on views when a read needs only the changes of its own keys. It is higher, since such views hold little memory.
    private static let partialViewsMax = 32
    /// The most keys for which a query gets a partial copy of the changes, since the table's thread has to look up each of them.
    private static let partialCopyKeysMax = 16
    /// The most unfinished reads at which a query still gets a partial copy, since each may keep its own copy of a collection's changes.
    private static let partialCopyReadsMax = 256

    /// The open views, oldest first, each with the number of its unfinished reads. Queries at the same applied `slot` share a view.
    private var views: Deque<(view: TableView, slot: Slot?, count: Int)> = []
    private var addedReads: [(Read, Source)] = []
    private var lastQueryNumber: UInt64 = 0

    /// Assigns a view to a query. Returns false if too many views are open; the query then has to wait.
    func add(_ query: Query, at time: ReadTime, _ machine: StateMachine, over rows: borrowing OverlaidRows, slot: Slot) throws -> Bool {
        let read = Read.query(number: lastQueryNumber + 1, query, time, machine)
        if views.last?.slot != slot, views.count(where: { $0.slot != nil }) < Self.viewsMax {
            views.append((try TableView(rows.memory, over: rows.fileReader), slot, 0))
        }
        if views.last?.slot == slot {
            addToLastView(read, part: nil)
        } else {
            guard let keys = keysForPartialCopy(of: query), add(read, part: try rows.memory(for: keys), over: rows) else { return false }
        }
        lastQueryNumber += 1
        return true
    }

    func add(_ read: LongRead, over rows: borrowing OverlaidRows) throws -> Bool {
        guard case .keys(let keys) = read.scope else { return add(.logged(read), part: nil, over: rows) }
        return add(.logged(read), part: try rows.memory(for: keys), over: rows)
    }

    /// Returns the keys whose changes suffice to answer `query`, or nil if it can't use a partial copy.
    private func keysForPartialCopy(of query: Query) -> KeySet? {
        // A coordinator may read a collection that its key no longer refers to, so the key's changes would not be enough.
        if case .part = query { return nil }
        guard query.isOfClient, views.reduce(0, { $0 + $1.count }) < Self.partialCopyReadsMax else { return nil }
        guard query.keys.all.count <= Self.partialCopyKeysMax, case .keys(let keys) = KeyScope(readBy: query) else { return nil }
        return keys
    }

    private func add(_ read: Read, part: OverlaidRows.Memory?, over rows: borrowing OverlaidRows) -> Bool {
        let hasFile = views.last?.view.hasSameFileState(of: rows) == true
        let whole = rows.memory
        if part == nil || !hasFile {
            guard views.count < (part == nil ? Self.viewsMax : Self.partialViewsMax) else { return false }
            // Treat a failure like too many views, since the process may merely be short of file descriptors.
            guard let view = try? TableView(part ?? whole, over: rows.fileReader) else { return false }
            views.append((view, nil, 0))
        }
        addToLastView(read, part: part)
        return true
    }

    private func addToLastView(_ read: Read, part: OverlaidRows.Memory?) {
        views[views.count - 1].count += 1
        addedReads.append((read, Source(view: views[views.count - 1].view, keyChanges: part)))
    }

    /// Removes and returns the reads that were added since the last call. The caller must have them answered in this order.
    func takeAddedReads() -> [(Read, Source)] { addedReads.isEmpty ? [] : exchange(&addedReads, with: []) }

    func finishOldestRead() {
        invariant(!views.isEmpty && views[0].count > 0, "a long read keeps its view until it is done")
        views[0].count -= 1
        if views[0].count == 0 { views.removeFirst() }
    }
}
