import DecreePaxos
import DecreeSQLite

/// Reads entries from the ledger's Paxos log.
extension LedgerFile {
    /// The result of one read of the log: the intact entries, and the slot of the damaged row that ended the read, if any.
    struct LogChunk {
        var entries: [SlottedEntry] = []
        var damagedSlot: Slot?
        var endsAtGap = false
    }

    /// Reads the log entries from `from` to at most `through`, ascending. The result is empty if `from` has been compacted.
    ///
    /// The read stops before a damaged row and, if `stopsAtGap`, before a slot without a row. It also stops at `byteLimit` or `countLimit`,
    /// but these limits always allow one entry.
    borrowing func readLogChunk(
        from: Slot, through: Slot, byteLimit: Int = .max, countLimit: Int = .max, stopsAtGap: Bool = true
    ) throws(StorageError) -> LogChunk {
        var chunk = LogChunk()
        guard from > acceptor.compactedUpTo else { return chunk }
        var byteCount = 0
        var misplaced: Slot?
        var expected = from
        var isFull = from > through
        for segment in segmentMap.segments(from: from) {
            let start = max(from, segmentMap.firstSlot(of: segment))
            if isFull || chunk.damagedSlot != nil || start > through || stopsAtGap && start != expected { break }
            try segmentMap.scanLogRows(segment, from: start, compactedUpTo: acceptor.compactedUpTo, with: readRowsStatement) {
                (slot, finding) throws(StorageError) in
                guard slot <= through, !stopsAtGap || slot == expected else { return false }
                switch finding {
                case .leftoverOfCompactedSlot: return !stopsAtGap
                case .damaged(let slotOfRow):
                    chunk.damagedSlot = slot
                    misplaced = slotOfRow
                    return false
                case .intact(let slotted):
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
        // A row at the wrong row id is fatal unless its slot is known to be chosen, since it is the only record of what this replica
        // accepted for that slot.
        if let misplaced, misplaced > acceptor.chosenUpTo { throw .undecidedRowDamaged(path, at: misplaced) }
        return chunk
    }

    /// Like `readLogChunk`, but throws if a row is damaged. That error is fatal, so this is only for rows that the replica can't do
    /// without.
    borrowing func readIntactEntries(
        from: Slot, through: Slot, byteLimit: Int = .max, countLimit: Int = .max, stopsAtGap: Bool = true
    ) throws(StorageError) -> [SlottedEntry] {
        let chunk = try readLogChunk(from: from, through: through, byteLimit: byteLimit, countLimit: countLimit, stopsAtGap: stopsAtGap)
        if let damaged = chunk.damagedSlot { throw .undecidedRowDamaged(path, at: damaged) }
        return chunk.entries
    }

    /// Returns the state with which Paxos resumes after a restart, given that the table has applied the log up to `appliedUpTo`.
    borrowing func recoveredPaxosState(appliedUpTo: Slot) throws(StorageError) -> LedgerState {
        let group = try configurationHistory(upTo: acceptor.chosenUpTo)
        return LedgerState(
            identity: identity, promise: acceptor.promise, recordedChosenUpTo: acceptor.chosenUpTo, appliedUpTo: appliedUpTo,
            membership: try membership(), configurations: group.configurations, settings: group.settings,
            rows: try readIntactEntries(from: acceptor.chosenUpTo.next, through: Slot(UInt64(Int64.max)), stopsAtGap: false),
            compactedUpTo: acceptor.compactedUpTo, stamp: try stampOrLowerBound(at: acceptor.chosenUpTo), origin: restoreOrigin,
            starts: try BootHistoryTable.read(connection), peers: try PeerBootTable.read(connection),
            mayHaveGranted: try NoGrantsTable.readMayHaveGranted(connection))
    }

    /// Returns the leader's timestamp in the entry at `slot`. If that entry can't be read, it returns that of the last compacted entry.
    /// This is a lower bound, since timestamps never decrease along the log.
    private borrowing func stampOrLowerBound(at slot: Slot) throws(StorageError) -> Stamp {
        let stamp = try readLogChunk(from: slot, through: slot).entries.first?.entry.stamp
        return max(stamp ?? .zero, acceptor.lastCompactedEntryStamp)
    }
}
