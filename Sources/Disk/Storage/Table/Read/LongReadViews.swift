import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DequeModule
import Synchronization

/// A table's rows as they were at one moment, for another thread: a copy of what is in memory, over a read transaction of its own.
final class TableView: Sendable {
    private let rows: Mutex<OverlaidRows>
    let path: String

    private static let pageCacheBytes: Int = 4 << 20

    /// Call it on the table's thread. `memory` covers whatever the file lacks at that moment.
    init(_ memory: OverlaidRows.Memory, path: String, vfs: String?, sums: PageSums?) throws {
        let stored = FileReader(path: path, vfs: vfs, sums: sums)
        try stored.fitCache(byteCount: Self.pageCacheBytes)
        try stored.holdPresentState()
        rows = Mutex(OverlaidRows(memory, over: stored, cachedBytesMax: 0))
        self.path = path
    }

    func read(_ body: (borrowing OverlaidRows) throws -> Outcome) throws -> Outcome { try rows.withLock { try body($0) } }
}

/// Reads that would hold up the table's thread. Each gets a view of the rows as of its turn, so it keeps its order with all other commands.
/// Confined to the table's thread.
final class LongReadViews {
    enum Read: Sendable {
        case query(number: UInt64, Query, ReadTime, StateMachine)
        case logged(LongRead)
    }

    /// A view keeps memory, and keeps the write-ahead log from being begun anew.
    private static let viewsMax: Int = 4

    /// Oldest first, each with the number of its reads that are not done. Reads share the view of an applied slot.
    private var views: Deque<(view: TableView, slot: Slot?, count: Int)> = []
    private var added: [(Read, TableView)] = []
    private var lastNumber: UInt64 = 0

    /// Returns false if there are too many views. `slot` is nil in the middle of an entry.
    func add(_ read: (_ number: UInt64) -> Read, over rows: borrowing OverlaidRows, at slot: Slot?) throws -> Bool {
        if slot == nil || views.last?.slot != slot {
            guard views.count < Self.viewsMax else { return false }
            views.append((try TableView(rows.memory, path: rows.stored.path, vfs: rows.stored.vfs, sums: rows.stored.sums), slot, 0))
        }
        if slot != nil { lastNumber += 1 }
        views[views.count - 1].count += 1
        added.append((read(lastNumber), views[views.count - 1].view))
        return true
    }

    /// The caller has them answered in this order.
    func takeAdded() -> [(Read, TableView)] { added.isEmpty ? [] : exchange(&added, with: []) }

    func firstIsDone() {
        views[0].count -= 1
        if views[0].count == 0 { views.removeFirst() }
    }
}
