import DecreeInvariants
import DecreePaxos
package import DecreeSQLite

/// What a restore takes from a stopped replica: the sound end of its log, and the oldest sound table that this log continues.
package struct ReplicaCopy {
    package let replica: StoredReplica
    /// The slot that the sound end of the log follows.
    private let start: Slot
    /// The file of a snapshot or of the table. Nil if the log begins at slot 1.
    private let base: String?

    /// Throws `damaged` if the files can't give all that the replica knows to be chosen.
    package init(of replica: StoredReplica) throws(StorageError) {
        // The table's own damage counts only if the table is needed.
        let damage = try replica.log.scan(appliedUpTo: (try? replica.table())?.appliedUpTo ?? .none)
        // An open row may have gone to the place of a chosen one, where only a scan of the whole log finds it.
        if let slot = damage.open.first?.lowerBound { throw .damaged(replica.ledgerPath, "it has no sound row at slot \(slot)") }
        self.replica = replica
        start = damage.chosen.last?.upperBound ?? replica.compactedUpTo
        base = start == .none ? nil : try Self.base(of: replica, from: start)
    }

    private static func base(of replica: StoredReplica, from start: Slot) throws(StorageError) -> String {
        for (slot, path) in StoredReplica.snapshots(in: replica.directory) where start <= slot && slot <= replica.lastSlot {
            if (try? SnapshotContents(path: path, vfs: nil))?.state.appliedUpTo == slot { return path }
        }
        let table = try replica.table()
        guard table.appliedUpTo >= start else { throw .damaged(replica.ledgerPath, "it has no sound row at slot \(start)") }
        try table.checkRows()
        return table.path
    }

    /// The log includes the entries that the replica or the `others` of its group have accepted without learning their fate, since those may
    /// have been acknowledged. A slot without one gets no operation. That is what a leader would do with the promises of these replicas.
    package func write(to table: BackupTable, logPath: String, with others: [StoredReplica]) throws(StorageError) -> BackupLog {
        if let base { try table.copy(from: base) } else { try table.makeEmpty(for: replica.owner) }
        return try writeLog(to: logPath, with: others)
    }

    /// Like `write`, but copies rows instead of pages. The check has not read the free pages and the views, which may be damaged too.
    package func salvage(to table: BackupTable, logPath: String, with others: [StoredReplica]) throws(StorageError) -> (
        BackupLog, TableLosses
    ) {
        guard let base else { return (try write(to: table, logPath: logPath, with: others), TableLosses()) }
        let outcome = try TableRepair.run(from: DamagedTable(path: base), to: table.path, as: replica.owner, slot: .atLeast(start))
        return (try writeLog(to: logPath, with: others), outcome.losses)
    }

    private func writeLog(to logPath: String, with others: [StoredReplica]) throws(StorageError) -> BackupLog {
        invariant(others.allSatisfy { $0.genesis == replica.genesis }, "only the logs of one group are merged")
        let known = max(start, replica.chosenUpTo)
        var open: [Slot: SlottedEntry] = [:]
        func take(_ rows: [SlottedEntry]) {
            for row in rows where row.slot > known && row.entry.ballot >= open[row.slot]?.entry.ballot ?? .zero { open[row.slot] = row }
        }
        // `meetsEveryQuorum` does not count another replica whose rows are damaged.
        for other in others { _ = try other.log.scan(after: known, take) }
        let log = BackupLog(path: logPath, after: start, environment: .operatingSystem())
        try replica.log.forEachPage(after: start) { (rows) throws(StorageError) in
            take(rows)
            try log.append(rows.filter { $0.slot <= known })
        }
        let chosenSomewhere = others.map(\.chosenUpTo).reduce(known, max)
        var tail: [SlottedEntry] = []
        for row in open.values.sorted(by: { $0.slot < $1.slot }) {
            var next = (tail.last?.slot ?? known).next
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
