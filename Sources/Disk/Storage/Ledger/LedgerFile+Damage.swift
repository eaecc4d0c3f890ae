import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Handles log rows that the disk has corrupted or lost. If the entry is chosen, the replica just compacts its log past it: peers have the
/// entry too, and phase 1 never asks about a chosen slot. If the entry is not known to be chosen, the damage is fatal, since the replica
/// has forgotten what it accepted.
extension LedgerFile {
    /// Returns the log rows that a peer has asked for, and a message for the operator if it has found a damaged row.
    mutating func readEntriesForPeer(_ request: LedgerReadRequest) throws(StorageError) -> (rows: LedgerReadResult, notice: String?) {
        let chunk = try readLogChunk(from: request.from, through: request.through, byteLimit: request.byteLimit)
        var notice: String?
        if let slot = try findDamagedChosenSlot(chunk, request), slot > compaction.newestDamagedSlot {
            compaction.newestDamagedSlot = slot
            notice = "\(path): the log's row at slot \(slot) is not what was written; peers have it, and this replica gives it up"
        }
        // Compact the damaged rows away, but only up to the last slot that the table holds durably, since a restart replays the rows after
        // that. The rest is compacted after the table's next checkpoint.
        let damaged = min(compaction.newestDamagedSlot, compaction.tableDurableUpTo)
        if damaged > acceptor.compactedUpTo { try compact(upTo: damaged) }
        let entries = request.from > acceptor.compactedUpTo ? chunk.entries : []
        return (LedgerReadResult(entries: entries, compactedUpTo: acceptor.compactedUpTo), notice)
    }

    private borrowing func findDamagedChosenSlot(_ chunk: LogChunk, _ request: LedgerReadRequest) throws(StorageError) -> Slot? {
        if let damaged = chunk.damagedSlot {
            guard damaged <= acceptor.chosenUpTo else { throw .undecidedRowDamaged(path, at: damaged) }
            return damaged
        }
        guard chunk.endsAtGap, request.from > acceptor.compactedUpTo else { return nil }
        let missing = chunk.entries.last?.slot.next ?? request.from
        return missing <= acceptor.chosenUpTo ? missing : nil
    }

    /// Returns the newest chosen slot above `slot` whose row is missing or damaged. The log can't be replayed across that slot, so a table
    /// that has not reached it must be replaced by a snapshot that has.
    borrowing func newestDamagedChosenSlot(above slot: Slot) throws(StorageError) -> Slot? {
        var newest: Slot?
        var next = max(slot, acceptor.compactedUpTo).next
        while next <= acceptor.chosenUpTo {
            let chunk = try readLogChunk(from: next, through: acceptor.chosenUpTo, byteLimit: 1 << 20, countLimit: 4096)
            next = chunk.entries.last?.slot.next ?? next
            guard chunk.damagedSlot != nil || chunk.endsAtGap else { continue }
            newest = next
            next = next.next
        }
        return newest
    }

    /// Compacts the log up to and including `slot`, in a synced transaction.
    mutating func compact(upTo slot: Slot) throws(StorageError) {
        let step = try makeCompactionStep(through: slot)
        try updateAcceptor { $0.compact(step) }
    }
}
