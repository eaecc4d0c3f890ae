import DecreePaxos
import DecreeSQLite

/// Reads the log.
extension LedgerFile {
    /// The result of one read of the log: the intact entries, and the slot of the damaged row that ended the read, if any.
    struct Chunk {
        var entries: [SlottedEntry] = []
        var damagedSlot: Slot?
        /// Whether the read ended at a slot that has no row.
        var endsAtGap = false
    }

    /// Reads the rows from `from` to at most `through`, ascending. It stops before a damaged row, and, if `stopsAtGap`, before a slot without a row.
    /// It also stops before a row that would exceed `byteLimit` bytes or `countLimit` rows, but it returns at least one. Empty if `from` has been
    /// compacted.
    borrowing func readChunk(
        from: Slot, through: Slot, byteLimit: Int = .max, countLimit: Int = .max, stopsAtGap: Bool = true
    ) throws(StorageError) -> Chunk {
        var chunk = Chunk()
        guard from > acceptor.compactedUpTo else { return chunk }
        var byteCount = 0
        var misplaced: Slot?
        var expected = from
        var isFull = from > through
        for segment in segmentMap.segments(from: from) {
            let start = max(from, segmentMap.firstSlot(of: segment))
            if isFull || chunk.damagedSlot != nil || start > through || stopsAtGap && start != expected { break }
            try segmentMap.scan(segment, from: start, compactedUpTo: acceptor.compactedUpTo, with: readRowsStatement) {
                (slot, finding) throws(StorageError) in
                guard slot <= through, !stopsAtGap || slot == expected else { return false }
                switch finding {
                case .compactedLeftover: return !stopsAtGap
                case .damaged(let slotOfRow):
                    chunk.damagedSlot = slot
                    misplaced = slotOfRow
                    return false
                case .row(let slotted):
                    byteCount += slotted.entry.byteCount
                    isFull = byteCount > byteLimit && !chunk.entries.isEmpty
                    if isFull { return false }
                    chunk.entries.append(slotted)
                    expected = slot.next
                    isFull = expected > through || chunk.entries.count >= countLimit
                    return !isFull
                }
            }
        }
        chunk.endsAtGap = !isFull && chunk.damagedSlot == nil
        // A misplaced row of a slot that is not known to be chosen is fatal: it is the only record of what this replica accepted there.
        if let misplaced, misplaced > acceptor.chosenUpTo { throw damageError(at: misplaced) }
        return chunk
    }

    /// Like `readChunk`, but throws if a row is damaged. That error is fatal, so this is only for rows that the replica can't do without.
    borrowing func readIntactEntries(
        from: Slot, through: Slot, byteLimit: Int = .max, countLimit: Int = .max, stopsAtGap: Bool = true
    ) throws(StorageError) -> [SlottedEntry] {
        let chunk = try readChunk(from: from, through: through, byteLimit: byteLimit, countLimit: countLimit, stopsAtGap: stopsAtGap)
        if let damaged = chunk.damagedSlot { throw damageError(at: damaged) }
        return chunk.entries
    }

    /// Returns the state from which the Paxos core starts, given that the table has applied the log up to `appliedUpTo`.
    borrowing func recoveredState(appliedUpTo: Slot) throws(StorageError) -> LedgerState {
        let group = try groupRecord(upTo: acceptor.chosenUpTo)
        return LedgerState(
            identity: identity, promise: acceptor.promise, recordedChosenUpTo: acceptor.chosenUpTo, appliedUpTo: appliedUpTo,
            membership: try membership(), configurations: group.configurations, settings: group.settings,
            rows: try readIntactEntries(from: acceptor.chosenUpTo.next, through: Slot(UInt64(Int64.max)), stopsAtGap: false),
            compactedUpTo: acceptor.compactedUpTo, stamp: try newestKnownStamp(at: acceptor.chosenUpTo), origin: origin,
            starts: try StoredStarts.read(connection), peers: try StoredPeers.read(connection))
    }

    /// The stamp of the entry at `slot`, or else the newest known stamp below it. Stamps never decrease along the log.
    private borrowing func newestKnownStamp(at slot: Slot) throws(StorageError) -> Stamp {
        let stamp = try readChunk(from: slot, through: slot).entries.first?.entry.stamp
        return max(stamp ?? .zero, acceptor.compactedStamp)
    }

    borrowing func damageError(at slot: Slot) -> StorageError {
        .ledgerDamaged(path, "the log's row at slot \(slot) does not match its checksum: it may have been accepted")
    }
}
