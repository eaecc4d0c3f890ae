import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Maps slots to places: the ledger's `log_places` and `log_segments`. A place is a row's position in the file, its row id.
///
/// A segment is a fixed number of consecutive slots. Its rows are next to each other, at the segment's position. Once a whole segment has been
/// compacted, it loses its position, and the next new segment takes that. The new rows are written over the old ones, in the same pages, so that no
/// pages are allocated or freed.
struct SegmentMap: Hashable, Sendable {
    struct Segment: Hashable, Sendable {
        let number: Int64
        let position: Int64
    }

    /// The number of slots in a segment. It stays the same for as long as the file exists.
    let slots: Int64
    /// Ascending by number.
    private(set) var segments: [Segment] = []
    /// Free positions that still have obsolete rows.
    private(set) var stale: Set<Int64> = []
    /// The first segment may be compacted in part. Its rows up to this slot have been deleted.
    private(set) var deletedUpTo = Slot.none

    static let slotsMax: Int64 = 1 << 20
    /// This many free positions may have rows in any case, and otherwise twice as many as there are used ones. Each time a busy log's table has made
    /// a batch durable, the log compacts about as many segments as it keeps, and needs their positions again before the next batch.
    static let staleKept = 8
    /// The limit of a segment's number and position, which no log ever reaches.
    private static let numberMax: Int64 = 1 << 40

    init(slots: Int) {
        invariant(slots > 0 && slots <= Self.slotsMax, "a segment has a sound number of slots")
        self.slots = Int64(slots)
    }

    /// Nil if the values are not what was written.
    private init?(slots: Int64, segments: [Segment]) {
        guard slots > 0, slots <= Self.slotsMax else { return nil }
        let bounds = 0..<Self.numberMax
        guard segments.allSatisfy({ bounds.contains($0.number) && bounds.contains($0.position) }),
            Set(segments.map(\.position)).count == segments.count
        else { return nil }
        self.slots = slots
        self.segments = segments
    }

    // MARK: Slots and places

    func number(of slot: Slot) -> Int64 { Int64(clamping: slot.rawValue) / slots }

    func firstSlot(of segment: Segment) -> Slot { Slot(UInt64(segment.number * slots)) }

    func lastSlot(of segment: Segment) -> Slot { Slot(UInt64(segment.number * slots + slots - 1)) }

    func places(of segment: Segment) -> Range<Int64> { places(at: segment.position) }

    func places(at position: Int64) -> Range<Int64> { position * slots..<position * slots + slots }

    func place(of slot: Slot, in segment: Segment) -> Int64 { segment.position * slots + Int64(clamping: slot.rawValue) % slots }

    /// Nil if no row of the slot's segment was ever written, or if all of them are compacted.
    func place(of slot: Slot) -> Int64? {
        let index = index(of: number(of: slot))
        guard index < segments.endIndex, segments[index].number == number(of: slot) else { return nil }
        return place(of: slot, in: segments[index])
    }

    /// The segments from the one that contains `slot` on.
    func segments(from slot: Slot) -> ArraySlice<Segment> { segments[index(of: number(of: slot))...] }

    /// The index of the first segment with this number or a higher one.
    private func index(of number: Int64) -> Int {
        // The newest segment is almost always the one.
        guard let last = segments.last, last.number >= number else { return segments.endIndex }
        if last.number == number { return segments.endIndex - 1 }
        var low = segments.startIndex
        var high = segments.endIndex
        while low < high {
            let middle = (low + high) / 2
            if segments[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return low
    }

    // MARK: Changes

    /// The slot's place. If the slot's segment has no position yet, it gets the lowest free one.
    /// `reuse` gets the places of that position if they still have obsolete rows.
    mutating func take(_ slot: Slot, reuse: (Range<Int64>) throws(StorageError) -> Void) throws(StorageError) -> Int64 {
        let number = number(of: slot)
        let index = index(of: number)
        if index < segments.endIndex, segments[index].number == number { return place(of: slot, in: segments[index]) }
        let used = segments.map(\.position).sorted()
        let position = used.enumerated().first { $0.offset != Int($0.element) }.map { Int64($0.offset) } ?? Int64(used.count)
        if stale.remove(position) != nil { try reuse(places(at: position)) }
        segments.insert(Segment(number: number, position: position), at: index)
        return place(of: slot, in: segments[index])
    }

    /// Frees the positions of all segments that have no slot above `slot`. Their rows stay in the file.
    mutating func compact(through slot: Slot) {
        while let first = segments.first, lastSlot(of: first) <= slot {
            segments.removeFirst()
            stale.insert(first.position)
        }
    }

    /// Whether compacted rows remain in the file: in a free position, or in the compacted part of the first segment.
    func hasDead(compactedUpTo: Slot) -> Bool { !stale.isEmpty || deadInFirst(compactedUpTo) != nil }

    /// Whether more compacted rows remain than a log that grows again would soon write over. An idle log needs few of them.
    func hasManyStale(isLongIdle: Bool) -> Bool { stale.count > (isLongIdle ? Self.staleKept : max(Self.staleKept, 2 * segments.count)) }

    /// The next places that hold obsolete rows. The highest position comes first, since new segments use the lowest first.
    func dead(compactedUpTo: Slot) -> Range<Int64>? {
        stale.max().map(places) ?? deadInFirst(compactedUpTo)
    }

    private func deadInFirst(_ compactedUpTo: Slot) -> Range<Int64>? {
        guard let first = segments.first, firstSlot(of: first) <= compactedUpTo, deletedUpTo < compactedUpTo else { return nil }
        return first.position * slots..<place(of: compactedUpTo, in: first) + 1
    }

    /// Records that `places`, which `dead` returned, have no rows any more.
    mutating func deleted(_ places: Range<Int64>, compactedUpTo: Slot) {
        if stale.remove(places.lowerBound / slots) == nil { deletedUpTo = compactedUpTo }
    }

    // MARK: The file

    /// Throws if the map is not what this program wrote. With a wrong map, an accepted row could go unnoticed because its place is unknown.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> SegmentMap {
        guard let found = try checked(connection) else { throw .ledgerDamaged(connection.path, damage) }
        return found
    }

    static let damage = "the index of the log's segments is not what this program wrote"

    /// Nil if the rows are not what was written.
    static func checked(_ connection: borrowing Connection) throws(StorageError) -> SegmentMap? {
        guard let found = try row(connection), let segmentMap = found.map, segmentMap.checksum == found.checksum else { return nil }
        return segmentMap
    }

    private static func row(_ connection: borrowing Connection) throws(StorageError) -> (map: SegmentMap?, checksum: UInt64)? {
        let row = try connection.prepare("SELECT segment_slots, checksum FROM log_places")
        guard try row.step() else { return nil }
        let segments = try connection.rows("SELECT number, position FROM log_segments ORDER BY number") {
            Segment(number: $0.integer(0), position: $0.integer(1))
        }
        return (SegmentMap(slots: row.integer(0), segments: segments), row.unsigned(1))
    }

    /// Part of the disk format: it must never change.
    private var checksum: UInt64 {
        segments.reduce(Checksum.combine(UInt64(slots), UInt64(segments.count))) { state, segment in
            Checksum.combine(Checksum.combine(state, UInt64(segment.number)), UInt64(segment.position))
        }
    }

    /// Call it inside a transaction. `old` is the map that the file holds.
    func write(over old: SegmentMap, _ connection: borrowing Connection) throws(StorageError) {
        let kept = Set(old.segments).intersection(segments)
        for segment in old.segments where !kept.contains(segment) {
            try connection.execute("DELETE FROM log_segments WHERE number = \(segment.number)")
        }
        for segment in segments where !kept.contains(segment) {
            try connection.execute("INSERT INTO log_segments (number, position) VALUES (\(segment.number), \(segment.position))")
        }
        let row = try connection.prepare("INSERT OR REPLACE INTO log_places (id, segment_slots, checksum) VALUES (1, ?1, ?2)")
        try row.bind(slots, at: 1)
        try row.bind(checksum, at: 2)
        try row.run()
    }

    /// Completes a ledger whose rows a migration has just given their places. A map that can't be right gets no checksum, and is refused when the
    /// ledger is opened.
    static func fill(_ connection: borrowing Connection) throws(StorageError) {
        guard let segmentMap = try row(connection)?.map else { return }
        try segmentMap.write(over: segmentMap, connection)
    }

    /// Finds the free positions that still have rows.
    mutating func findStale(_ connection: borrowing Connection) throws(StorageError) {
        let used = Set(segments.map(\.position))
        let next = try connection.prepare("SELECT min(place) FROM log_rows WHERE place >= ?1")
        var from: Int64 = 0
        while from >= 0 {
            try next.bind(from, at: 1)
            guard try next.step(), !next.isNull(0) else { return }
            let position = next.integer(0) / slots
            next.reset()
            guard position < Self.numberMax else { return }
            if !used.contains(position) { stale.insert(position) }
            from = (position + 1) * slots
        }
    }
}
