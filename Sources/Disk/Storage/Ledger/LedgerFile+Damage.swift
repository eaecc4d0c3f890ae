import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Damage to chosen rows, which a disk has changed or lost. Peers have these rows too, and no candidate asks what this replica accepted there. So it
/// compacts its log past them. A damaged row that is not known to be chosen is another matter: the replica has forgotten what it accepted.
extension LedgerFile {
    /// The answer to a peer's read, and a line for the operator if damage was found.
    mutating func serve(_ request: LedgerRead) throws(StorageError) -> (rows: LogRows, notice: String?) {
        let chunk = try chunk(from: request.from, through: request.through, byteLimit: request.byteLimit)
        var notice: String?
        if let slot = try damagedSlot(chunk, request), slot > compaction.damagedUpTo {
            compaction.damagedUpTo = slot
            notice = "\(path): the log's row at slot \(slot) is not what was written; peers have it, and this replica gives it up"
        }
        // Only rows whose effects the table holds durably may be missing. Later rows are compacted after the next checkpoint of the table.
        let damaged = min(compaction.damagedUpTo, compaction.durableUpTo)
        if damaged > acceptor.compactedUpTo { try compact(upTo: damaged) }
        let entries = request.from > acceptor.compactedUpTo ? chunk.entries : []
        return (LogRows(entries: entries, compactedUpTo: acceptor.compactedUpTo), notice)
    }

    private borrowing func damagedSlot(_ chunk: Chunk, _ request: LedgerRead) throws(StorageError) -> Slot? {
        if let damaged = chunk.damaged {
            guard damaged <= acceptor.chosenUpTo else { throw damage(at: damaged) }
            return damaged
        }
        guard chunk.endsAtGap, request.from > acceptor.compactedUpTo else { return nil }
        let missing = chunk.entries.last?.slot.next ?? request.from
        return missing <= acceptor.chosenUpTo ? missing : nil
    }

    /// The newest chosen slot above `slot` whose row is missing or damaged. A table that ends below it has to be replaced by a snapshot at that slot
    /// or above.
    borrowing func newestChosenDamage(above slot: Slot) throws(StorageError) -> Slot? {
        var newest: Slot?
        var next = max(slot, acceptor.compactedUpTo).next
        while next <= acceptor.chosenUpTo {
            let chunk = try chunk(from: next, through: acceptor.chosenUpTo, byteLimit: 1 << 20, countLimit: 4096)
            next = chunk.entries.last?.slot.next ?? next
            guard chunk.damaged != nil || chunk.endsAtGap else { continue }
            newest = next
            next = next.next
        }
        return newest
    }

    /// Makes the log begin after `slot`. The rows up to there are not needed any more. The change is synced.
    mutating func compact(upTo slot: Slot) throws(StorageError) {
        let step = try step(through: slot)
        try change { $0.compact(step) }
    }
}
