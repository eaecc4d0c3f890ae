import DecreeHashing
import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// Maps the log's slots to row ids, so that new entries overwrite compacted ones and SQLite neither allocates nor frees pages. It is stored
/// in the ledger's `log_places` and `log_segments`.
///
/// A segment is a fixed number of consecutive slots. It occupies a block of as many consecutive row ids. Once a whole segment has been
/// compacted, its block is free for the next new segment, but keeps the old rows until they are overwritten or deleted. The schema calls a
/// row id a `place`, and a block's number a `position`.
struct LogSegmentMap: Hashable, Sendable {
    struct Segment: Hashable, Sendable {
        let number: Int64
        let rowIDBlock: Int64
    }

    /// The number of slots in a segment. It stays the same for as long as the file exists.
    let slotsPerSegment: Int64
    /// The segments that currently occupy a block of row ids, ascending by number.
    private(set) var segments: [Segment] = []
    /// The blocks of row ids that no segment occupies, but that still contain the rows of compacted entries.
    private(set) var freeBlocksWithLeftoverRows: Set<Int64> = []
    /// The slot up to which the oldest segment's compacted rows have been deleted from the file. That segment keeps its block of row ids
    /// until all of its slots are compacted.
    private(set) var rowsDeletedUpTo = Slot.none

    static let slotsPerSegmentMax: Int64 = 1 << 20
    /// The number of free row id blocks whose old rows are left for new entries to overwrite, instead of being deleted. A busy log keeps up
    /// to twice its number of segments, since it frees and refills about that many blocks between two syncs of the table.
    static let leftoverBlocksKeptForReuse = 8
    /// A sanity limit for segment and block numbers. No real log reaches it, so a higher stored number means damage.
    private static let segmentNumberMax: Int64 = 1 << 40

    init(slots: Int) {
        invariant(slots > 0 && slots <= Self.slotsPerSegmentMax, "a segment has a sound number of slots")
        self.slotsPerSegment = Int64(slots)
    }

    /// Builds the map from stored values. Returns nil if they are out of range, or if two segments occupy the same block of row ids.
    private init?(slotsPerSegment: Int64, segments: [Segment]) {
        guard slotsPerSegment > 0, slotsPerSegment <= Self.slotsPerSegmentMax else { return nil }
        let bounds = 0..<Self.segmentNumberMax
        guard segments.allSatisfy({ bounds.contains($0.number) && bounds.contains($0.rowIDBlock) }),
            Set(segments.map(\.rowIDBlock)).count == segments.count
        else { return nil }
        self.slotsPerSegment = slotsPerSegment
        self.segments = segments
    }

    // MARK: Converting between slots and row ids

    func segmentNumber(of slot: Slot) -> Int64 { Int64(clamping: slot.rawValue) / slotsPerSegment }

    func firstSlot(of segment: Segment) -> Slot { Slot(UInt64(segment.number * slotsPerSegment)) }

    func lastSlot(of segment: Segment) -> Slot { Slot(UInt64(segment.number * slotsPerSegment + slotsPerSegment - 1)) }

    func rowIDs(of segment: Segment) -> Range<Int64> { rowIDs(inBlock: segment.rowIDBlock) }

    func rowIDs(inBlock position: Int64) -> Range<Int64> { position * slotsPerSegment..<position * slotsPerSegment + slotsPerSegment }

    func rowID(of slot: Slot, in segment: Segment) -> Int64 {
        segment.rowIDBlock * slotsPerSegment + Int64(clamping: slot.rawValue) % slotsPerSegment
    }

    /// Returns the slot's row id, or nil if its segment has no row ids: none of its slots was ever written, or all of them are compacted.
    func rowID(of slot: Slot) -> Int64? {
        let index = insertionIndex(of: segmentNumber(of: slot))
        guard index < segments.endIndex, segments[index].number == segmentNumber(of: slot) else { return nil }
        return rowID(of: slot, in: segments[index])
    }

    /// Returns the segment that contains `slot`, and all later ones.
    func segments(from slot: Slot) -> ArraySlice<Segment> { segments[insertionIndex(of: segmentNumber(of: slot))...] }

    /// The index of the first segment with this number or a higher one.
    private func insertionIndex(of number: Int64) -> Int {
        // Try the newest segment before the binary search, since almost all lookups are for it.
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

    // MARK: Allocating and freeing row ids

    /// Returns the row id at which to write a slot. If the slot's segment has no row ids yet, it gets the lowest free block of them. If
    /// that block still contains compacted rows, `reuse` is first called with its row ids.
    mutating func allocateRowID(_ slot: Slot, reuse: (Range<Int64>) throws(StorageError) -> Void) throws(StorageError) -> Int64 {
        let number = segmentNumber(of: slot)
        let index = insertionIndex(of: number)
        if index < segments.endIndex, segments[index].number == number { return rowID(of: slot, in: segments[index]) }
        let used = segments.map(\.rowIDBlock).sorted()
        let position = used.enumerated().first { $0.offset != Int($0.element) }.map { Int64($0.offset) } ?? Int64(used.count)
        if freeBlocksWithLeftoverRows.remove(position) != nil { try reuse(rowIDs(inBlock: position)) }
        segments.insert(Segment(number: number, rowIDBlock: position), at: index)
        return rowID(of: slot, in: segments[index])
    }

    /// Frees the row ids of all segments that end at or before `slot`. Their rows stay in the file.
    mutating func compact(through slot: Slot) {
        while let first = segments.first, lastSlot(of: first) <= slot {
            segments.removeFirst()
            freeBlocksWithLeftoverRows.insert(first.rowIDBlock)
        }
    }

    /// Whether rows of compacted entries remain in the file: in a free block of row ids, or at the beginning of the oldest segment.
    func hasLeftoverRows(compactedUpTo: Slot) -> Bool {
        !freeBlocksWithLeftoverRows.isEmpty || leftoverRowIDsInFirstSegment(compactedUpTo) != nil
    }

    /// Whether some compacted rows should be deleted, because they fill more free blocks of row ids than new entries will soon overwrite.
    /// The limit is lower if the log has been idle for a long time.
    func hasTooManyLeftoverBlocks(isLongIdle: Bool) -> Bool {
        freeBlocksWithLeftoverRows.count
            > (isLongIdle ? Self.leftoverBlocksKeptForReuse : max(Self.leftoverBlocksKeptForReuse, 2 * segments.count))
    }

    /// Returns the next range of row ids whose compacted rows can be deleted, or nil if there is none. The highest free block comes first,
    /// since new segments will overwrite the lowest ones anyway.
    func nextRowIDsToDelete(compactedUpTo: Slot) -> Range<Int64>? {
        freeBlocksWithLeftoverRows.max().map(rowIDs) ?? leftoverRowIDsInFirstSegment(compactedUpTo)
    }

    private func leftoverRowIDsInFirstSegment(_ compactedUpTo: Slot) -> Range<Int64>? {
        guard let first = segments.first, firstSlot(of: first) <= compactedUpTo, rowsDeletedUpTo < compactedUpTo else { return nil }
        return first.rowIDBlock * slotsPerSegment..<rowID(of: compactedUpTo, in: first) + 1
    }

    /// Records that the rows of a range from `nextRowIDsToDelete` have all been deleted.
    mutating func recordRowsDeleted(_ places: Range<Int64>, compactedUpTo: Slot) {
        if freeBlocksWithLeftoverRows.remove(places.lowerBound / slotsPerSegment) == nil { rowsDeletedUpTo = compactedUpTo }
    }

    // MARK: Reading and writing the map in the ledger

    /// Reads the segment map from the ledger, and throws if it is damaged. With a wrong map, an accepted entry would be looked for at the
    /// wrong row id, and seem absent.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> LogSegmentMap {
        guard let found = try readIfIntact(connection) else { throw .ledgerDamaged(connection.path, damageMessage) }
        return found
    }

    static let damageMessage = "the index of the log's segments is not what this program wrote"

    /// Reads the map. Returns nil if it is missing, invalid or does not match its checksum.
    static func readIfIntact(_ connection: borrowing Connection) throws(StorageError) -> LogSegmentMap? {
        guard let found = try readUnchecked(connection), let segmentMap = found.map, segmentMap.checksum == found.checksum else {
            return nil
        }
        return segmentMap
    }

    private static func readUnchecked(_ connection: borrowing Connection) throws(StorageError) -> (map: LogSegmentMap?, checksum: UInt64)? {
        let row = try connection.prepare("SELECT segment_slots, checksum FROM log_places")
        guard try row.step() else { return nil }
        let segments = try connection.rows("SELECT number, position FROM log_segments ORDER BY number") {
            Segment(number: $0.integer(0), rowIDBlock: $0.integer(1))
        }
        return (LogSegmentMap(slotsPerSegment: row.integer(0), segments: segments), row.unsigned(1))
    }

    /// The map's checksum, which is stored in the SQL table `log_places`. It is part of the disk format and must never change.
    private var checksum: UInt64 {
        segments.reduce(Checksum.combine(UInt64(slotsPerSegment), UInt64(segments.count))) { state, segment in
            Checksum.combine(Checksum.combine(state, UInt64(segment.number)), UInt64(segment.rowIDBlock))
        }
    }

    /// Stores this map by writing its differences from `old`, the map that the file holds now, and its checksum. The caller must have a
    /// transaction open, so that both change together.
    func write(over old: LogSegmentMap, _ connection: borrowing Connection) throws(StorageError) {
        let kept = Set(old.segments).intersection(segments)
        for segment in old.segments where !kept.contains(segment) {
            try connection.execute("DELETE FROM log_segments WHERE number = \(segment.number)")
        }
        for segment in segments where !kept.contains(segment) {
            try connection.execute("INSERT INTO log_segments (number, position) VALUES (\(segment.number), \(segment.rowIDBlock))")
        }
        let row = try connection.prepare("INSERT OR REPLACE INTO log_places (id, segment_slots, checksum) VALUES (1, ?1, ?2)")
        try row.bind(slotsPerSegment, at: 1)
        try row.bind(checksum, at: 2)
        try row.run()
    }

    /// Computes and stores the map's first checksum, after the schema migration that introduced the map. An invalid map gets none, so that
    /// opening the ledger reports it as damaged.
    static func backfillChecksum(_ connection: borrowing Connection) throws(StorageError) {
        guard let segmentMap = try readUnchecked(connection)?.map else { return }
        try segmentMap.write(over: segmentMap, connection)
    }

    /// Scans the ledger for blocks of row ids that no segment occupies but that still contain rows, and adds them to
    /// `freeBlocksWithLeftoverRows`.
    mutating func loadFreeBlocksWithLeftoverRows(_ connection: borrowing Connection) throws(StorageError) {
        let used = Set(segments.map(\.rowIDBlock))
        let next = try connection.prepare("SELECT min(place) FROM log_rows WHERE place >= ?1")
        var from: Int64 = 0
        while from >= 0 {
            try next.bind(from, at: 1)
            guard try next.step(), !next.isNull(0) else { return }
            let position = next.integer(0) / slotsPerSegment
            next.reset()
            guard position < Self.segmentNumberMax else { return }
            if !used.contains(position) { freeBlocksWithLeftoverRows.insert(position) }
            from = (position + 1) * slotsPerSegment
        }
    }
}
