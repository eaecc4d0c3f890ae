import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DequeModule
import Synchronization

/// A table's rows as they were at one moment, for use on another thread. It combines a copy of the unwritten changes with a SQLite read
/// transaction of its own.
final class TableView: RowsView {
    private let rows: Mutex<OverlaidRows>
    let path: String
    private let lastBatchNumberAtOpening: Int

    private static let pageCacheBytes: Int = 4 << 20

    /// Opens the view. `memory` has to hold all changes that the file lacks at this moment.
    init(_ memory: OverlaidRows.InMemoryState, over file: FileReader) throws {
        path = file.path
        lastBatchNumberAtOpening = memory.lastBatchNumber
        let stored = FileReader(path: path, vfs: file.vfs, checksums: file.checksums)
        try stored.resizePageCache(byteCount: Self.pageCacheBytes)
        try stored.pinReadSnapshot()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0))
    }

    /// Whether this view's read transaction can also serve `later`, a newer state of the rows. It can if the file is the same, and no batch
    /// has gone to the writer since the view was opened.
    func hasSameFileState(of later: borrowing OverlaidRows) -> Bool {
        (later.fileReader.path, later.memory.lastBatchNumber) == (path, lastBatchNumberAtOpening)
    }

    /// Runs `body` on the view's rows. If `memory` is given, this read sees its unwritten changes instead of those that the view has
    /// copied.
    fileprivate func read(over memory: OverlaidRows.InMemoryState?, _ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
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

/// Gives each read that is too long for the table's thread a `TableView`, so that another thread can answer it. The view shows the rows as
/// they were when the read's turn came, so the read keeps its order among the commands. Confined to the table's thread.
final class LongReadViews {
    enum Read: Sendable {
        case query(number: UInt64, Query, ReadTime, StateMachine)
        case readThroughLog(LongRead)
    }

    /// The rows that one long read sees. Reads at different slots can share one view of the file. Each of them then brings its own copy of
    /// the unwritten changes to the keys that it reads.
    struct ViewAndChanges: Sendable {
        let view: TableView
        let partialOverlay: OverlaidRows.InMemoryState?

        func read(_ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
            try view.read(over: partialOverlay, body)
        }
    }

    /// The most views that each hold a copy of all unwritten changes. Each takes memory, and keeps the write-ahead log from being reset.
    private static let fullOverlayViewsMax: Int = 4
    /// The limit on open views for a read that copies only the unwritten changes of its own keys. It is above `fullOverlayViewsMax`,
    /// since such views take little memory.
    private static let partialOverlayViewsMax = 32
    /// A query gets a copy of only its own keys' unwritten changes if it has at most this many keys. The limit is low, since the table's
    /// thread has to look up each key.
    private static let keysPerPartialOverlayMax = 16
    /// No query gets a copy of its own keys' unwritten changes while this many long reads are unfinished. That bounds memory, since each
    /// read may keep its own copy of a collection's changes.
    private static let partialOverlayReadsMax = 256

    /// The open views, oldest first, each with the number of its unfinished reads. Queries that run at the same applied `slot` share a
    /// view.
    private var openViews: Deque<(view: TableView, slot: Slot?, count: Int)> = []
    private var readsToStart: [(Read, ViewAndChanges)] = []
    private var lastAssignedQueryNumber: UInt64 = 0

    /// Gives a long query a view of the current rows, and queues it for another thread. Returns false if too many views are open; the query
    /// then has to wait.
    func tryAssignView(_ query: Query, at time: ReadTime, _ machine: StateMachine, over rows: borrowing OverlaidRows, slot: Slot) throws
        -> Bool
    {
        let read = Read.query(number: lastAssignedQueryNumber + 1, query, time, machine)
        if openViews.last?.slot != slot, openViews.count(where: { $0.slot != nil }) < Self.fullOverlayViewsMax {
            openViews.append((try TableView(rows.memory, over: rows.fileReader), slot, 0))
        }
        if openViews.last?.slot == slot {
            assignNewestView(read, partialOverlay: nil)
        } else {
            guard let keys = keysForPartialOverlay(of: query),
                tryAssignView(read, partialOverlay: try rows.inMemoryState(limitedTo: keys), over: rows)
            else { return false }
        }
        lastAssignedQueryNumber += 1
        return true
    }

    func tryAssignView(_ read: LongRead, over rows: borrowing OverlaidRows) throws -> Bool {
        guard case .keys(let keys) = read.scope else { return tryAssignView(.readThroughLog(read), partialOverlay: nil, over: rows) }
        return tryAssignView(.readThroughLog(read), partialOverlay: try rows.inMemoryState(limitedTo: keys), over: rows)
    }

    /// Returns the keys that `query` reads, if a copy of only their unwritten changes can serve it. Returns nil if it needs all changes, or
    /// if the limits on such copies are reached.
    private func keysForPartialOverlay(of query: Query) -> KeySet? {
        // A cross-shard transaction may read a collection that its key no longer refers to, so that key's changes would not be enough.
        if case .part = query { return nil }
        guard query.isOfClient, openViews.reduce(0, { $0 + $1.count }) < Self.partialOverlayReadsMax else { return nil }
        guard query.keys.all.count <= Self.keysPerPartialOverlayMax, case .keys(let keys) = KeyScope(readBy: query) else { return nil }
        return keys
    }

    private func tryAssignView(_ read: Read, partialOverlay part: OverlaidRows.InMemoryState?, over rows: borrowing OverlaidRows) -> Bool {
        let hasFile = openViews.last?.view.hasSameFileState(of: rows) == true
        let whole = rows.memory
        if part == nil || !hasFile {
            guard openViews.count < (part == nil ? Self.fullOverlayViewsMax : Self.partialOverlayViewsMax) else { return false }
            // If the view can't be opened, return false as for too many views: the process may merely be short of file descriptors.
            guard let view = try? TableView(part ?? whole, over: rows.fileReader) else { return false }
            openViews.append((view, nil, 0))
        }
        assignNewestView(read, partialOverlay: part)
        return true
    }

    private func assignNewestView(_ read: Read, partialOverlay part: OverlaidRows.InMemoryState?) {
        openViews[openViews.count - 1].count += 1
        readsToStart.append((read, ViewAndChanges(view: openViews[openViews.count - 1].view, partialOverlay: part)))
    }

    /// Removes and returns the reads that have got a view since the last call. The caller has to answer them in this order.
    func takeReadsToStart() -> [(Read, ViewAndChanges)] { readsToStart.isEmpty ? [] : exchange(&readsToStart, with: []) }

    func finishOldestRead() {
        invariant(!openViews.isEmpty && openViews[0].count > 0, "a long read keeps its view until it is done")
        openViews[0].count -= 1
        if openViews[0].count == 0 { openViews.removeFirst() }
    }
}
