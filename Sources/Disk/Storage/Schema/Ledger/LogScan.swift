import DecreePaxos
import DecreeSQLite

/// What a scan of the log finds at the row id where a slot's entry belongs.
enum ScannedLogRow {
    case intact(SlottedEntry)
    /// The row id still holds the entry of an older, compacted slot. The wanted slot has not been written yet.
    case leftoverOfCompactedSlot
    /// The row holds neither the slot's entry nor an old, compacted one. If it is an intact entry at the wrong row id, `misplaced` is that
    /// entry's slot.
    case damaged(misplaced: Slot?)
}

/// Reads the log's rows one segment at a time, and detects damaged ones.
extension LogSegmentMap {
    /// Scans a segment's rows in ascending order, starting at the row id of `slot`. For each row it calls `found` with the slot that
    /// belongs at that row id, until `found` returns false.
    ///
    /// Damage must never make an accepted entry seem absent, so the scan checks two things. A row with an unexpected slot counts as an old,
    /// compacted one only if its checksum matches and that slot is compacted. And the row ids must ascend, since a corrupted id can make
    /// SQLite's search miss the rows that follow.
    func scanLogRows(
        _ segment: Segment, from slot: Slot, compactedUpTo: Slot, with rows: borrowing Statement,
        _ found: (Slot, ScannedLogRow) throws(StorageError) -> Bool
    ) throws(StorageError) {
        defer { rows.reset() }
        let places = rowIDs(of: segment)
        var next = rowID(of: slot, in: segment)
        try rows.bind(next, at: 1)
        while next < places.upperBound, try rows.step() {
            let place = rows.integer(7)
            let isWithin = (next..<places.upperBound).contains(place)
            let expected = firstSlot(of: segment).advanced(by: Int((isWithin ? place : next) - places.lowerBound))
            guard place >= next else {
                _ = try found(expected, .damaged(misplaced: nil))
                return
            }
            guard isWithin else {
                if let damage = try detectMisplacedRowPastSegment(place, compactedUpTo, rows) { _ = try found(expected, damage) }
                return
            }
            guard try found(expected, classifyRow(rows, at: expected, compactedUpTo)) else { return }
            next = place + 1
        }
    }

    /// The newest slot that has a row; 0 if there is none.
    func newestSlot(_ connection: borrowing Connection) throws(StorageError) -> Slot {
        for segment in segments.reversed() {
            let rows = rowIDs(of: segment)
            let newest = try connection.integer(
                """
                SELECT max(slot) FROM log_rows
                WHERE place >= \(rows.lowerBound) AND place < \(rows.upperBound)
                    AND slot BETWEEN \(firstSlot(of: segment)) AND \(lastSlot(of: segment))
                """)
            if let newest { return Slot(UInt64(newest)) }
        }
        return .none
    }

    private func classifyRow(_ row: borrowing Statement, at expected: Slot, _ compactedUpTo: Slot) -> ScannedLogRow {
        guard let slotted = LogRow.decodeEntry(row) else { return .damaged(misplaced: nil) }
        if slotted.slot == expected { return .intact(slotted) }
        let fits =
            segmentNumber(of: slotted.slot) < segmentNumber(of: expected)
            && slotted.slot.rawValue % UInt64(slotsPerSegment) == expected.rawValue % UInt64(slotsPerSegment)
        return fits && slotted.slot <= compactedUpTo ? .leftoverOfCompactedSlot : .damaged(misplaced: slotted.slot)
    }

    /// Checks the first row beyond a segment's row ids, which may really belong to the segment and have a corrupted id. Returns the damage,
    /// or nil if that row has the right id for its slot and the row after it has a higher id.
    private func detectMisplacedRowPastSegment(_ place: Int64, _ compactedUpTo: Slot, _ row: borrowing Statement) throws(StorageError)
        -> ScannedLogRow?
    {
        if let slotted = LogRow.decodeEntry(row), slotted.slot > compactedUpTo, self.rowID(of: slotted.slot) != place {
            return .damaged(misplaced: slotted.slot)
        }
        return try row.step() && row.integer(7) <= place ? .damaged(misplaced: nil) : nil
    }
}
