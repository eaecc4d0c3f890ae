import DecreeInvariants
import DecreePaxos
package import DecreeSQLite

/// The files that a restore reads from a stopped replica: the part of its log after the last damaged entry, and the oldest intact snapshot
/// or table onto which that part can be replayed.
package struct ReplicaRestoreSource {
    package let replica: StoredReplica
    /// The slot after which the log is complete and intact.
    private let logIntactAfterSlot: Slot
    /// The path of the snapshot or table to roll forward. Nil if the log begins at slot 1, so that an empty table will do.
    private let baseTablePath: String?

    /// Chooses the files to copy. Throws `damaged` if they can't reproduce every slot that the replica knows to be chosen.
    package init(of replica: StoredReplica) throws(StorageError) {
        // Ignore an unreadable table here, since a snapshot or the log alone may be enough.
        let damage = try replica.log.scanEntriesAndDamage(appliedUpTo: (try? replica.table())?.appliedUpTo ?? .none)
        // Damage in a slot that is not known to be chosen is fatal, since an accepted entry may be lost. The scan above covers the whole
        // log, because such a damaged row may be misplaced at the row id of a chosen slot.
        if let slot = damage.damagedUndecidedSlots.first?.lowerBound {
            throw .damaged(replica.ledgerPath, "it has no intact row at slot \(slot)")
        }
        self.replica = replica
        logIntactAfterSlot = damage.damagedChosenSlots.last?.upperBound ?? replica.compactedUpTo
        baseTablePath =
            logIntactAfterSlot == .none ? nil : try Self.baseTablePath(of: replica, from: logIntactAfterSlot)
    }

    private static func baseTablePath(of replica: StoredReplica, from start: Slot) throws(StorageError) -> String {
        for (slot, path) in StoredReplica.snapshots(in: replica.directory) where start <= slot && slot <= replica.lastLogSlot {
            if (try? VerifiedSnapshotMetadata(path: path, vfs: nil))?.tableState.appliedUpTo == slot { return path }
        }
        let table = try replica.table()
        guard table.appliedUpTo >= start else { throw .damaged(replica.ledgerPath, "it has no intact row at slot \(start)") }
        try table.verifyAllRows()
        return table.path
    }

    /// Copies the table to `table` and the log to `logPath`, and returns that log. It includes the entries that this replica or the
    /// `others` of its group have accepted but do not know to be chosen, since those may have been acknowledged. Gaps between them are
    /// filled with no-ops, as a new leader would fill them after phase 1.
    package func writeTableAndLog(to table: BackupTable, logPath: String, with others: [StoredReplica]) throws(StorageError) -> BackupLog {
        if let base = baseTablePath { try table.copy(from: base) } else { try table.makeEmpty(for: replica.owner) }
        return try writeMergedLog(to: logPath, with: others)
    }

    /// Like `writeTableAndLog`, but copies the table row by row instead of page by page. The copy is then free of any damage in free pages
    /// and view definitions, which the verification of rows does not detect.
    package func salvageTableAndLog(to table: BackupTable, logPath: String, with others: [StoredReplica]) throws(StorageError) -> (
        BackupLog, TableLosses
    ) {
        guard let base = baseTablePath else {
            return (try writeTableAndLog(to: table, logPath: logPath, with: others), TableLosses())
        }
        let outcome = try TableSalvage.run(
            from: DamagedTable(path: base), to: table.path, as: replica.owner, slot: .atLeast(logIntactAfterSlot))
        return (try writeMergedLog(to: logPath, with: others), outcome.losses)
    }

    private func writeMergedLog(to logPath: String, with others: [StoredReplica]) throws(StorageError) -> BackupLog {
        invariant(
            others.allSatisfy { $0.bootstrapMembersIfJoined == replica.bootstrapMembersIfJoined }, "only the logs of one group are merged")
        let chosenUpTo = max(logIntactAfterSlot, replica.chosenUpTo)
        var open: [Slot: SlottedEntry] = [:]
        func keepHighestBallots(_ rows: [SlottedEntry]) {
            for row in rows where row.slot > chosenUpTo && row.entry.ballot >= open[row.slot]?.entry.ballot ?? .zero {
                open[row.slot] = row
            }
        }
        // Ignore damage in the other replicas' logs. That is safe, since `intersectsEveryQuorum` does not count a damaged replica.
        for other in others { _ = try other.log.scanEntriesAndDamage(after: chosenUpTo, keepHighestBallots) }
        let log = BackupLog(path: logPath, after: logIntactAfterSlot, environment: .onRealFileSystem())
        try replica.log.forEachEntryBatch(after: logIntactAfterSlot) { (rows) throws(StorageError) in
            keepHighestBallots(rows)
            try log.append(rows.filter { $0.slot <= chosenUpTo })
        }
        let chosenSomewhere = others.map(\.chosenUpTo).reduce(chosenUpTo, max)
        var tail: [SlottedEntry] = []
        for row in open.values.sorted(by: { $0.slot < $1.slot }) {
            var next = (tail.last?.slot ?? chosenUpTo).next
            guard row.slot == next || next > chosenSomewhere else { break }
            while next < row.slot {
                tail.append(SlottedEntry(slot: next, entry: Entry(ballot: .zero, stamp: row.entry.stamp, content: .noOperation)))
                next = next.next
            }
            tail.append(row)
        }
        try log.append(tail)
        return log
    }
}
