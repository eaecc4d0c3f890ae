import DecreeReplica
import HeapModule

/// A row with an expiry time, as an item of the `ExpiryQueue`.
struct ExpiringRow: Comparable, Sendable {
    /// A row's position in the order of expiry: by time, then by id.
    struct Position: Hashable, Comparable, Sendable {
        let expiresAt: UInt64
        let rowID: UInt64

        static func < (left: Position, right: Position) -> Bool { (left.expiresAt, left.rowID) < (right.expiresAt, right.rowID) }

        static let first = Position(expiresAt: 0, rowID: 0)
        static let last = Position(expiresAt: .max, rowID: .max)
    }

    let position: Position
    let key: [UInt8]
    let isHashCollection: Bool

    static func < (left: ExpiringRow, right: ExpiringRow) -> Bool { left.position < right.position }
    static func == (left: ExpiringRow, right: ExpiringRow) -> Bool { left.position == right.position }
}

/// A priority queue of the rows that expire next, from which the leader picks the keys to delete. It holds a bounded number of rows, and
/// loads the later ones from the file's index of expiry times.
///
/// A row stays in the queue when its key is rewritten or removed. So whoever pops a row has to check that it still expires at that time.
struct ExpiryQueue: Sendable {
    /// The most rows that one refill of the queue reads from the file.
    static let fileRowsPerLoadMax = 4096
    /// The most rows that one refill adds to the queue, from the file and from unwritten changes together. It exceeds `fileRowsPerLoadMax`
    /// so that refills are rarer, since each refill scans all unwritten rows.
    static let fileAndMemoryRowsPerLoadMax: Int = 3 * fileRowsPerLoadMax
    private static let queuedRowsMax = 4 * fileRowsPerLoadMax

    private var rows = Heap<ExpiringRow>()
    /// Every expiring row up to this position is in `rows`, or has been popped. Later rows have yet to be loaded from the table.
    private(set) var loadedUpTo = ExpiringRow.Position.first
    /// The latest expiry time among the rows that were popped for the leader to delete.
    var latestPoppedExpiryTime: UInt64 = 0
    /// How much work is due for removing expired keys, in units of `KeyRemovalCost`. While expired keys await removal, each write that sets
    /// a TTL adds to it, so that removal keeps pace with the writes. It is negative if removal is ahead of what was due.
    var expiryWorkDebt: Int = 0

    /// The queue of a table without rows, which has nothing to load.
    static let ofEmptyTable = ExpiryQueue(loadedUpTo: .last)

    var first: ExpiringRow? { rows.min }
    var needsMoreRowsLoaded: Bool { rows.isEmpty && loadedUpTo < .last }

    mutating func insert(_ row: ExpiringRow) {
        guard row.position <= loadedUpTo else { return }
        rows.insert(row)
        if rows.count > Self.queuedRowsMax { keepOnlyEarliestRows() }
    }

    /// Adds to `expiryWorkDebt` for a write that has set a TTL at `time`, but only if expired keys already wait for removal. `work` is the
    /// cost of removing that key or field later.
    mutating func addExpiryWorkDebt(_ work: Int, at time: UInt64) {
        if let first = rows.min, first.position.expiresAt <= time { expiryWorkDebt += KeyRemovalCost.removalsPerTTLWrite * work }
    }

    mutating func popFirst() -> ExpiringRow? { rows.popMin() }

    /// Adds `found`, the rows that follow `loadedUpTo`, in the order of expiry. Fewer than `fileRowsPerLoadMax` rows mean that the table
    /// has no more expiring rows.
    mutating func addLoadedRows(_ found: [ExpiringRow]) {
        loadedUpTo = found.count < Self.fileRowsPerLoadMax ? .last : found[found.count - 1].position
        for row in found { rows.insert(row) }
    }

    private mutating func keepOnlyEarliestRows() {
        var next: [ExpiringRow] = []
        for _ in 0..<Self.fileRowsPerLoadMax { if let row = rows.popMin() { next.append(row) } }
        rows = Heap(next)
        if let last = next.last { loadedUpTo = last.position }
    }
}
