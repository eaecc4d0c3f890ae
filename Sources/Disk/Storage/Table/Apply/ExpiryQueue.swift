import DecreeReplica
import HeapModule

/// A row that expires.
struct ExpiringRow: Comparable, Sendable {
    struct Place: Hashable, Comparable, Sendable {
        let expiresAt: UInt64
        let id: UInt64

        static func < (left: Place, right: Place) -> Bool { (left.expiresAt, left.id) < (right.expiresAt, right.id) }

        static let first = Place(expiresAt: 0, id: 0)
        static let last = Place(expiresAt: .max, id: .max)
    }

    let place: Place
    let key: [UInt8]
    let isHash: Bool

    static func < (left: ExpiringRow, right: ExpiringRow) -> Bool { left.place < right.place }
    static func == (left: ExpiringRow, right: ExpiringRow) -> Bool { left.place == right.place }
}

/// The rows of a table that expire next, for the leader that has them deleted. It holds a bounded number of them, and the file has the rest in
/// order.
///
/// A row that has changed since stays in the queue. The caller that removes it has to check that it still expires at that time.
struct ExpiryQueue: Sendable {
    /// Rows that one load reads from the file.
    static let loadMax = 4096
    /// Rows that a load takes if they are in memory. Each load has to go through all of those.
    static let heldLoadMax: Int = 3 * loadMax
    private static let countMax = 4 * loadMax

    private var rows = Heap<ExpiringRow>()
    /// Every row up to here is in `rows`, or has been taken out.
    private(set) var loadedUpTo = ExpiringRow.Place.first
    /// When the last row expired that was taken out to be deleted.
    var takenUpTo: UInt64 = 0
    /// The `ExpiryWork` that writes owe. It is negative if a search has taken more.
    var debt: Int = 0

    /// For a table without rows.
    static let ofNone = ExpiryQueue(loadedUpTo: .last)

    var first: ExpiringRow? { rows.min }
    var needsLoad: Bool { rows.isEmpty && loadedUpTo < .last }

    mutating func insert(_ row: ExpiringRow) {
        guard row.place <= loadedUpTo else { return }
        rows.insert(row)
        if rows.count > Self.countMax { keepOnlyTheNext() }
    }

    /// A write at `time` has set a TTL, whose removal will cost `work`.
    mutating func charge(_ work: Int, at time: UInt64) {
        if let first = rows.min, first.place.expiresAt <= time { debt += ExpiryWork.debtFactor * work }
    }

    mutating func popFirst() -> ExpiringRow? { rows.popMin() }

    /// `found` are the rows after `loadedUpTo`, in order. Fewer than `loadMax` means that there are no more.
    mutating func loads(_ found: [ExpiringRow]) {
        loadedUpTo = found.count < Self.loadMax ? .last : found[found.count - 1].place
        for row in found { rows.insert(row) }
    }

    private mutating func keepOnlyTheNext() {
        var next: [ExpiringRow] = []
        for _ in 0..<Self.loadMax { if let row = rows.popMin() { next.append(row) } }
        rows = Heap(next)
        if let last = next.last { loadedUpTo = last.place }
    }
}
