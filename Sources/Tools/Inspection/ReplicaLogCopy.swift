import DecreeClusterFile
import DecreePaxos
import DecreeSQLite
import DecreeStorage

/// A copy of a replica's chosen entries.
struct ReplicaLogCopy {
    private let replica: StoredReplica
    let log: BackupLog
    /// The timestamp of the log's first entry. Nil if the log is empty.
    let firstStamp: Stamp?

    /// Copies the replica's log up to `end`. If a running node compacts entries before they are copied, the copy starts over at the first
    /// remaining entry.
    init(of replica: StoredReplica, through end: Slot, at path: String) throws {
        var log = BackupLog(path: path, after: end, environment: ScratchReplay.environment)
        var firstStamp: Stamp?
        try replica.log.forEachEntryBatch { (page) throws(StorageError) in
            let entries = page.filter { $0.slot <= end }
            if let first = entries.first, first.slot != log.lastSlot.next {
                log = BackupLog(path: path, after: first.slot.previous, environment: ScratchReplay.environment)
                firstStamp = first.entry.stamp
            }
            try log.append(entries)
        }
        guard log.lastSlot == end else {
            throw ExitFailure.unavailable("\(replica.directory) compacts its log faster than it is read: ask again")
        }
        self.replica = replica
        self.log = log
        self.firstStamp = firstStamp
    }

    /// Copies the oldest snapshot on which the log can be replayed, and returns its last applied slot. Nil if the node has none.
    func copyOldestTable(to table: BackupTable, note: (String) -> Void) throws -> Slot? {
        guard log.slotBeforeFirstEntry > .none else {
            try table.makeEmpty(for: replica.owner)
            return log.slotBeforeFirstEntry
        }
        for (slot, path) in StoredReplica.snapshots(in: replica.directory) where log.slotBeforeFirstEntry <= slot && slot <= log.lastSlot {
            do throws(StorageError) {
                try table.copy(from: path)
                try table.verifyIntegrity()
                return slot
            } catch {
                // Skip this snapshot, since the node may have just deleted it.
                note("\(path) is left out: \(error.cause)")
            }
        }
        return nil
    }
}
