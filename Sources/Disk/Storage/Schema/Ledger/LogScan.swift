import DecreePaxos
import DecreeSQLite

/// What a scan finds at a slot's row id.
enum LogFinding {
    case row(SlottedEntry)
    /// The row of an older slot, which was compacted and not written over yet. The slot itself has no row.
    case leftover
    /// Neither of these. If the row is sound but belongs elsewhere, `misplaced` is its slot.
    case damaged(misplaced: Slot?)
}

/// Reads the rows of a segment.
extension SegmentMap {
    /// Scans the places of a segment from the place of `slot` on, ascending. For each place with a row it calls `found` with the slot that belongs
    /// there. It stops when `found` returns false.
    ///
    /// A row counts as a leftover only if its checksum holds for a slot that has been compacted. Otherwise an accepted entry could seem absent
    /// because a disk has changed its slot. It could also seem absent because a disk has changed a place: SQLite searches by place, and may then miss
    /// the rows that follow. So the scan checks the order of the places too.
    func scan(
        _ segment: Segment, from slot: Slot, compactedUpTo: Slot, with rows: borrowing Statement,
        _ found: (Slot, LogFinding) throws(StorageError) -> Bool
    ) throws(StorageError) {
        defer { rows.reset() }
        let places = places(of: segment)
        var next = place(of: slot, in: segment)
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
                if let damage = try behind(place, compactedUpTo, rows) { _ = try found(expected, damage) }
                return
            }
            guard try found(expected, finding(rows, at: expected, compactedUpTo)) else { return }
            next = place + 1
        }
    }

    /// The newest slot that has a row; 0 if there is none.
    func newestSlot(_ connection: borrowing Connection) throws(StorageError) -> Slot {
        for segment in segments.reversed() {
            let rows = places(of: segment)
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

    private func finding(_ row: borrowing Statement, at expected: Slot, _ compactedUpTo: Slot) -> LogFinding {
        guard let slotted = LogRow.entry(row) else { return .damaged(misplaced: nil) }
        if slotted.slot == expected { return .row(slotted) }
        let fits =
            number(of: slotted.slot) < number(of: expected) && slotted.slot.rawValue % UInt64(slots) == expected.rawValue % UInt64(slots)
        return fits && slotted.slot <= compactedUpTo ? .leftover : .damaged(misplaced: slotted.slot)
    }

    /// The current row is the first one after a segment. It has to be in its own place, and the row after it has to have a higher place.
    private func behind(_ place: Int64, _ compactedUpTo: Slot, _ row: borrowing Statement) throws(StorageError) -> LogFinding? {
        if let slotted = LogRow.entry(row), slotted.slot > compactedUpTo, self.place(of: slotted.slot) != place {
            return .damaged(misplaced: slotted.slot)
        }
        return try row.step() && row.integer(7) <= place ? .damaged(misplaced: nil) : nil
    }
}
