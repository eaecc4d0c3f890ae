import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Handles chosen log rows that the disk has changed or lost. Peers have these entries too, and no candidate asks what this replica
/// accepted there, so the replica just compacts its log past them. A damaged row that is not known to be chosen is fatal: the replica has
/// forgotten what it accepted.
extension LedgerFile {
    /// Returns the log rows that a peer has asked for, and a message for the operator if it has found a damaged row.
    mutating func serveRead(_ request: LedgerRead) throws(StorageError) -> (rows: LogRows, notice: String?) {
        let chunk = try readChunk(from: request.from, through: request.through, byteLimit: request.byteLimit)
        var notice: String?
        if let slot = try damagedChosenSlot(chunk, request), slot > compaction.damagedUpTo {
            compaction.damagedUpTo = slot
            notice = "\(path): the log's row at slot \(slot) is not what was written; peers have it, and this replica gives it up"
        }
        // Compact past the damage only as far as the table is durable, since a restart needs the later rows. Those are compacted after the
        // table's next checkpoint.
        let damaged = min(compaction.damagedUpTo, compaction.durableUpTo)
        if damaged > acceptor.compactedUpTo { try compact(upTo: damaged) }
        let entries = request.from > acceptor.compactedUpTo ? chunk.entries : []
        return (LogRows(entries: entries, compactedUpTo: acceptor.compactedUpTo), notice)
    }

    private borrowing func damagedChosenSlot(_ chunk: Chunk, _ request: LedgerRead) throws(StorageError) -> Slot? {
        if let damaged = chunk.damagedSlot {
            guard damaged <= acceptor.chosenUpTo else { throw damageError(at: damaged) }
            return damaged
        }
        guard chunk.endsAtGap, request.from > acceptor.compactedUpTo else { return nil }
        let missing = chunk.entries.last?.slot.next ?? request.from
        return missing <= acceptor.chosenUpTo ? missing : nil
    }

    /// The newest chosen slot above `slot` whose row is missing or damaged. A table that ends below it has to be replaced by a snapshot at that slot
    /// or above.
    borrowing func newestDamagedChosenSlot(above slot: Slot) throws(StorageError) -> Slot? {
        var newest: Slot?
        var next = max(slot, acceptor.compactedUpTo).next
        while next <= acceptor.chosenUpTo {
            let chunk = try readChunk(from: next, through: acceptor.chosenUpTo, byteLimit: 1 << 20, countLimit: 4096)
            next = chunk.entries.last?.slot.next ?? next
            guard chunk.damagedSlot != nil || chunk.endsAtGap else { continue }
            newest = next
            next = next.next
        }
        return newest
    }

    /// Makes the log begin after `slot`. The rows up to there are not needed any more. The change is synced.
    mutating func compact(upTo slot: Slot) throws(StorageError) {
        let step = try makeCompactionStep(through: slot)
        try updateAcceptor { $0.compact(step) }
    }
}
