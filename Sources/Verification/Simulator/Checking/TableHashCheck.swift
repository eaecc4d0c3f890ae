import DecreeCheckers
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeStorage

/// Compares the table hashes that one shard's replicas report with those of an in-memory table built from the log. All hashes of a slot
/// must be equal, across all restarts.
struct TableHashCheck {
    /// The number of slots between hashes. It is smaller than in production, since runs are short.
    static let every: UInt64 = 16

    private var reference = ReferenceTable()
    private var replayedUpTo: UInt64 = 0
    /// The hash at each slot that is a multiple of `every`.
    private var expected: [UInt64: UInt64] = [:]

    /// Returns what is wrong with `hash`. `log` holds every slot up to the hash's own, since a replica has applied it.
    mutating func note(_ hash: TableHash, of log: ChosenLog) -> String? {
        do {
            try replay(log, through: hash.slot.rawValue)
        } catch {
            return "tables: slot \(replayedUpTo + 1) can't be applied: \(error)"
        }
        if expected[hash.slot.rawValue] == hash.value { return nil }
        return "tables: the hash at slot \(hash.slot) is not that of the log's table in memory"
    }

    private mutating func replay(_ log: ChosenLog, through slot: UInt64) throws {
        while replayedUpTo < slot, Int(replayedUpTo) < log.entries.count, let entry = log.entries[Int(replayedUpTo)] {
            let next = replayedUpTo + 1
            if case .command(let bytes) = entry.content { try reference.apply(bytes: bytes, slot: next, stamp: entry.stamp.rawValue) }
            if next == log.origin.rawValue { reference.forgetSessions() }
            replayedUpTo = next
            if next.isMultiple(of: Self.every) { expected[next] = reference.hash }
        }
    }
}

extension ReferenceTable {
    fileprivate var hash: UInt64 {
        let rowsHash = rows.rows.reduce(UInt64(0)) { sum, row in
            let checksum = RowChecksum.of(
                id: row.id, key: row.key, value: row.value, kind: Int64(row.kind?.rawValue ?? 0), createdSlot: row.createdSlot,
                modifiedSlot: row.modifiedSlot, expiresAt: row.expiresAt)
            return sum &+ checksum
        }
        return RowChecksum.of(machine, addedTo: rowsHash)
    }
}
