import DecreeInvariants
package import DecreePaxos
package import DecreeSQLite

/// What `decree restore --salvage` takes from a damaged replica: the intact rows of its newest table, and the intact log entries after that
/// table's slot. It works even without a ledger, and never changes the replica's files.
package struct ReplicaSalvage {
    /// The last slot that the salvage reaches, with the newest table and the intact entries after it.
    package let lastSlot: Slot
    private let directory: String
    /// The logs of this replica and of the others in its group, each with the slot up to which it is compacted.
    private let logs: [(log: StoredLog, start: Slot)]
    /// The replica's tables and snapshots, newest first.
    private let tables: [(slot: Slot, path: String)]

    /// Finds the tables and logs to salvage. `members` are other replicas of the shard with intact ledgers. Their logs can fill gaps in
    /// this replica's log.
    package init(directory: String, members: [StoredReplica] = []) throws(StorageError) {
        let replica = try? StoredReplica(directory: directory)
        var files = StoredReplica.snapshots(in: directory)
        for generation in try TableFiles(directory, FileSystem()).generations().sorted() {
            // The table has reached at least `compactedUpTo`, since the ledger compacts only entries that the table has.
            files.append((replica?.compactedUpTo ?? .none, ReplicaDirectory.tablePath(directory, generation: generation)))
        }
        var tables: [(slot: Slot, path: String)] = []
        for (least, path) in files.reversed() where replica?.identity.incarnation.isWitness != true {
            let table = try DamagedTable(path: path)
            if !table.isOfWitness { tables.append((table.state == nil ? max(table.slot, least) : table.slot, path)) }
        }
        tables.sort { $0.slot > $1.slot }
        let lenders = members.filter { $0.directory != directory && $0.genesis == replica?.genesis ?? $0.genesis }
        let own = (StoredLog(path: ReplicaDirectory.ledgerPath(directory)), replica?.compactedUpTo ?? .none)
        logs = [own] + lenders.map { ($0.log, $0.compactedUpTo) }
        var last = tables.first?.slot ?? .none
        try Self.forEachPage(of: logs, after: last) { last = $0.last?.slot ?? last }
        self.directory = directory
        self.tables = tables
        lastSlot = last
    }

    /// Passes the consecutive entries after `first` to `body`. If several logs have a slot, the highest ballot wins, as for a new leader.
    private static func forEachPage(
        of logs: [(log: StoredLog, start: Slot)], after first: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void
    ) throws(StorageError) {
        guard logs.count > 1 else { return try logs[0].log.salvage(after: first, body) }
        var rows: [Slot: SlottedEntry] = [:]
        for (log, start) in logs {
            try log.salvage(after: max(first, start)) { page in
                for row in page where row.entry.ballot >= rows[row.slot]?.entry.ballot ?? .zero { rows[row.slot] = row }
            }
        }
        var merged: [SlottedEntry] = []
        while let row = rows.removeValue(forKey: first.advanced(by: merged.count + 1)) { merged.append(row) }
        try body(merged)
    }

    /// Picks the replica that would lose the fewest keys, and salvages it into `table` and a log at `logPath`. In that comparison, each
    /// slot by which a replica lags behind the newest one counts as one lost key.
    package static func write(bestOf replicas: [ReplicaSalvage], to table: BackupTable, logPath: String, as owner: ReplicaOwner)
        throws(StorageError) -> (BackupLog, TableLosses)
    {
        invariant(!replicas.isEmpty, "a salvage has a replica to read")
        let newestFirst = replicas.sorted { $0.lastSlot > $1.lastSlot }
        let newest = newestFirst[0]
        var best = (replica: newest, cost: (Int.max, Int.max))
        for replica in newestFirst where replicas.count > 1 && best.cost != (0, 0) {
            let losses = try replica.copyTable(to: table, as: owner)
            let lag = replica.lastSlot.distance(to: newest.lastSlot)
            let isEmptied = try table.position().keyCount == 0 && !losses.isCountExact
            let cost = (isEmptied ? .max : losses.lost.count + lag, losses.mayBeOutdated || !losses.isCountExact ? 1 : 0)
            if cost < best.cost { best = (replica, cost) }
        }
        var (log, losses) = try best.replica.write(to: table, logPath: logPath, as: owner)
        if replicas.count > 1, best.cost != (0, 0) {
            let others = newestFirst.filter { $0.directory != best.replica.directory }.map { "\($0.directory) (slot \($0.lastSlot))" }
            losses.warnings.append(
                "it is taken from \(best.replica.directory) (slot \(best.replica.lastSlot)): a salvage of "
                    + "\(others.joined(separator: " or ")) alone may have what this one lacks")
        }
        return (log, losses)
    }

    private func write(to table: BackupTable, logPath: String, as owner: ReplicaOwner) throws(StorageError) -> (BackupLog, TableLosses) {
        let losses = try copyTable(to: table, as: owner)
        let log = BackupLog(path: logPath, after: try table.position().slot, environment: .operatingSystem())
        try Self.forEachPage(of: logs, after: log.baseSlot) { (rows) throws(StorageError) in try log.append(rows) }
        return (log, losses)
    }

    private func copyTable(to table: BackupTable, as owner: ReplicaOwner) throws(StorageError) -> TableLosses {
        var skipped: [String] = []
        for (index, (slot, path)) in tables.enumerated() {
            let source = try DamagedTable(path: path)
            var losses = try TableRepair.run(from: source, to: table.path, as: owner, slot: .atLeast(slot)).losses
            let older = tables.dropFirst(index + 1).first?.path
            let lacksKeys = losses.lost.count > 0 || !losses.isCountExact
            if lacksKeys, older != nil || source.slot == .none, try table.position().keyCount == 0 {
                skipped.append("\(path) has no sound key, and is left out")
                continue
            }
            if lacksKeys, let older { losses.warnings.append("\(older) may have earlier values of the lost keys: decree sql reads it") }
            return addingWarnings(losses, at: try table.position().slot, skipped)
        }
        try table.makeEmpty(for: owner)
        return addingWarnings(TableLosses(), at: .none, skipped)
    }

    /// Returns `losses` with the warnings about skipped files added. It also warns if the log begins after the table's slot, since even an
    /// intact table then lacks the writes in between.
    private func addingWarnings(_ losses: TableLosses, at slot: Slot, _ skipped: [String]) -> TableLosses {
        var losses = losses
        losses.warnings += skipped
        if let compacted = try? StoredReplica(directory: directory).compactedUpTo, slot < compacted {
            losses.warnings.append("its table stands at slot \(slot), and its log begins behind slot \(compacted)")
            losses.mayBeOutdated = slot > .none
            losses.isCountExact = false
        }
        return losses
    }
}
