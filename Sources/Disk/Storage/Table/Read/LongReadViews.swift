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
    private let onFailure: @Sendable (StorageError) -> Void

    private static let pageCacheBytes: Int = 4 << 20

    /// Opens the view. `memory` has to hold all changes that are not in the file yet. `onFailure` receives the errors of reads made through
    /// the `RowsView` protocol, whose callers can't tell damage from other errors.
    init(_ memory: OverlaidRows.InMemoryState, over file: FileReader, onFailure: @escaping @Sendable (StorageError) -> Void = { _ in })
        throws
    {
        self.onFailure = onFailure
        path = file.path
        lastBatchNumberAtOpening = memory.lastBatchNumber
        let stored = FileReader(path: path, vfs: file.vfs, checksums: file.checksums)
        try stored.resizePageCache(byteCount: Self.pageCacheBytes)
        try stored.pinReadSnapshot()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0, belongsToTableView: true))
    }

    /// Whether this view's read transaction can also serve `later`, a newer state of the rows. It can if the file is the same, and no batch
    /// has gone to the writer since the view was opened.
    func hasSameFileState(of later: borrowing OverlaidRows) -> Bool {
        (later.fileReader.path, later.memory.lastBatchNumber) == (path, lastBatchNumberAtOpening)
    }

    /// Runs `body` on the view's rows. If `memory` is given, it replaces the view's own copy of the unwritten changes for this read.
    func read(over memory: OverlaidRows.InMemoryState? = nil, _ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome {
        try rows.withLock { rows in
            guard let memory else { return try body(rows) }
            return try body(OverlaidRows(memory, over: rows.fileReader, cachedBytesMax: 0, belongsToTableView: true))
        }
    }

    func row(of key: Key) throws -> FoundRow? { try withErrorReporting { try $0.found(at: key, reading: .max) } }

    func element(at subkey: Bytes, of collection: UInt64) throws -> Bytes? {
        try withErrorReporting { try $0.element(at: subkey, of: collection) }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try withErrorReporting { try $0.elements(in: range, of: collection, limit: limit) }
    }

    func answer(_ query: Query, _ machine: StateMachine) throws -> Outcome {
        try withErrorReporting { try $0.answer(query, at: ReadTime(), machine) }
    }

    func withRows<Value: Sendable>(_ body: (any ReadableRows) throws -> Value) throws -> Value {
        try withErrorReporting { (rows: borrowing OverlaidRows) in try body(copy rows) }
    }

    private func withErrorReporting<Value: Sendable>(_ read: (borrowing OverlaidRows) throws -> Value) throws -> Value {
        do { return try rows.withLock { try read($0) } } catch {
            onFailure(StorageError(reading: error, path: path))
            throw error
        }
    }
}

/// Opens a `TableView` for each logged read that is too long for the table's thread, so that another thread can answer it. The view shows
/// the rows as they were at the read's slot. Only the table's thread may use this class.
final class LongReadViews {
    /// A long read, with the view of the rows that it has to see. Reads at different slots can share one view of the file. Each read then
    /// has its own copy of the unwritten changes to its keys.
    struct ReadOnView: Sendable {
        let read: LongRead
        let view: TableView
        let partialOverlay: OverlaidRows.InMemoryState?

        func outcome() throws -> Outcome { try view.read(over: partialOverlay) { try read.outcome(from: $0) } }
    }

    /// The most open views with a copy of all unwritten changes. Each takes memory, and keeps the write-ahead log from restarting.
    private static let fullOverlayViewsMax: Int = 4
    /// The most open views if a read needs only the unwritten changes to its own keys. It is higher than `fullOverlayViewsMax`, since such
    /// views take little memory.
    private static let partialOverlayViewsMax = 32

    /// The open views, oldest first, each with the number of its unfinished reads.
    private var openViews: Deque<(view: TableView, count: Int)> = []
    private var readsToStart: [ReadOnView] = []

    /// Gives the read a view of the current rows, and queues it for another thread. Returns false if too many views are open.
    func tryAssignView(_ read: LongRead, over rows: borrowing OverlaidRows) throws -> Bool {
        var part: OverlaidRows.InMemoryState?
        if case .keys(let keys) = read.scope { part = try rows.inMemoryState(limitedTo: keys) }
        let hasFile = openViews.last?.view.hasSameFileState(of: rows) == true
        let whole = rows.memory
        if part == nil || !hasFile {
            guard openViews.count < (part == nil ? Self.fullOverlayViewsMax : Self.partialOverlayViewsMax) else { return false }
            // Treat a failure to open the view like having too many views, since the process may just be short of file descriptors.
            guard let view = try? TableView(part ?? whole, over: rows.fileReader) else { return false }
            openViews.append((view, 0))
        }
        openViews[openViews.count - 1].count += 1
        readsToStart.append(ReadOnView(read: read, view: openViews[openViews.count - 1].view, partialOverlay: part))
        return true
    }

    /// Removes and returns the reads that were assigned a view since the last call. The caller has to answer them in this order.
    func takeReadsToStart() -> [ReadOnView] { readsToStart.isEmpty ? [] : exchange(&readsToStart, with: []) }

    func finishOldestRead() {
        invariant(!openViews.isEmpty && openViews[0].count > 0, "a long read keeps its view until it is done")
        openViews[0].count -= 1
        if openViews[0].count == 0 { openViews.removeFirst() }
    }
}
