package import DecreePaxos
package import DecreeSQLite

/// What `decree restore --salvage` takes from a damaged replica: the sound rows of its newest table, and the sound entries that follow.
/// It needs no ledger. The replica's files stay as they are.
package struct ReplicaSalvage {
    /// How far the newest table and the sound entries behind it reach.
    package let lastSlot: Slot
    private let directory: String
    /// The replica's own log and those of its group, with the slots behind which they begin.
    private let logs: [(log: StoredLog, start: Slot)]
    /// The tables and snapshots, newest first.
    private let tables: [(slot: Slot, path: String)]

    /// `members` are replicas of the shard with sound ledgers. They lend their logs.
    package init(directory: String, members: [StoredReplica] = []) throws(StorageError) {
        let replica = try? StoredReplica(directory: directory)
        var files = StoredReplica.snapshots(in: directory)
        for generation in try TableFiles(directory, FileSystem()).generations().sorted() {
            // The ledger compacts only what the table has.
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

    /// Passes the entries that follow `first` without a gap. Of several at one slot, the highest ballot counts, as for a new leader.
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

    /// Takes the replica that loses least. A slot that it lacks counts as much as a lost key.
    package static func write(bestOf replicas: [ReplicaSalvage], to table: BackupTable, logPath: String, as owner: ReplicaOwner)
        throws(StorageError) -> (BackupLog, TableLosses)
    {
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
        try Self.forEachPage(of: logs, after: log.start) { (rows) throws(StorageError) in try log.append(rows) }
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
            return explained(losses, at: try table.position().slot, skipped)
        }
        try table.makeEmpty(for: owner)
        return explained(TableLosses(), at: .none, skipped)
    }

    /// A table that is sound in itself may still be too old for the log.
    private func explained(_ losses: TableLosses, at slot: Slot, _ skipped: [String]) -> TableLosses {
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
