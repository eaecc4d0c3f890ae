import DecreeInvariants
package import DecreePaxos
package import DecreeSQLite

/// What `decree restore --salvage` takes from a damaged replica: the intact rows of its newest table, and the intact log entries after that
/// table's slot. It works even without a ledger, and never changes the replica's files.
package struct ReplicaSalvage {
    /// The last slot that can be recovered from the newest table and the intact log entries that follow it.
    package let lastRecoverableSlot: Slot
    private let replicaDirectory: String
    /// The logs of this replica and of the others in its group, each with the slot up to which it is compacted.
    private let groupMemberLogs: [(log: StoredLog, start: Slot)]
    /// The replica's tables and snapshots, newest first.
    private let tableAndSnapshotFiles: [(slot: Slot, path: String)]

    /// Finds the tables and logs to salvage. `members` are other replicas of the shard with intact ledgers. Their logs can fill gaps in
    /// this replica's log.
    package init(replicaDirectory: String, members: [StoredReplica] = []) throws(StorageError) {
        let replica = try? StoredReplica(directory: replicaDirectory)
        var files = StoredReplica.snapshots(in: replicaDirectory)
        for generation in try TableFiles(replicaDirectory, FileSystem()).generationsOnDisk().sorted() {
            // Use `compactedUpTo` as a lower bound for the table's slot, since the ledger compacts only entries that the table has applied.
            files.append((replica?.compactedUpTo ?? .none, ReplicaDirectory.tablePath(replicaDirectory, generation: generation)))
        }
        var tables: [(slot: Slot, path: String)] = []
        for (least, path) in files.reversed() where replica?.identity.incarnation.isWitness != true {
            let table = try DamagedTable(path: path)
            if !table.belongsToWitness {
                tables.append((table.state == nil ? max(table.estimatedAppliedSlot, least) : table.estimatedAppliedSlot, path))
            }
        }
        tables.sort { $0.slot > $1.slot }
        let lenders = members.filter {
            $0.directory != replicaDirectory
                && $0.bootstrapMembersIfJoined == replica?.bootstrapMembersIfJoined ?? $0.bootstrapMembersIfJoined
        }
        let own = (StoredLog(path: ReplicaDirectory.ledgerPath(replicaDirectory)), replica?.compactedUpTo ?? .none)
        groupMemberLogs = [own] + lenders.map { ($0.log, $0.compactedUpTo) }
        var last = tables.first?.slot ?? .none
        try Self.forEachMergedEntryBatch(of: groupMemberLogs, after: last) { last = $0.last?.slot ?? last }
        self.replicaDirectory = replicaDirectory
        self.tableAndSnapshotFiles = tables
        lastRecoverableSlot = last
    }

    /// Passes the consecutive entries after `first` to `body`. If several logs have a slot, the highest ballot wins, as for a new leader.
    private static func forEachMergedEntryBatch(
        of logs: [(log: StoredLog, start: Slot)], after first: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void
    ) throws(StorageError) {
        guard logs.count > 1 else { return try logs[0].log.salvageEntries(after: first, body) }
        var rows: [Slot: SlottedEntry] = [:]
        for (log, start) in logs {
            try log.salvageEntries(after: max(first, start)) { page in
                for row in page where row.entry.ballot >= rows[row.slot]?.entry.ballot ?? .zero { rows[row.slot] = row }
            }
        }
        var merged: [SlottedEntry] = []
        while let row = rows.removeValue(forKey: first.advanced(by: merged.count + 1)) { merged.append(row) }
        try body(merged)
    }

    /// Salvages the best of `replicas` into `table` and a log at `logPath`. The best one loses the fewest keys after the others have filled
    /// its gaps. Each slot by which a replica lags behind the newest one counts as one lost key.
    package static func salvageTableAndLog(
        bestOf replicas: [ReplicaSalvage], to table: BackupTable, logPath: String, as owner: ReplicaOwner
    )
        throws(StorageError) -> (BackupLog, TableLosses)
    {
        invariant(!replicas.isEmpty, "a salvage has a replica to read")
        let newestFirst = replicas.sorted { $0.lastRecoverableSlot > $1.lastRecoverableSlot }
        let newest = newestFirst[0]
        var best = (replica: newest, cost: (Int.max, Int.max))
        for replica in newestFirst where replicas.count > 1 && best.cost != (0, 0) {
            let losses = try replica.salvageTable(to: table, filledFrom: newestFirst, as: owner)
            let lag = replica.lastRecoverableSlot.distance(to: newest.lastRecoverableSlot)
            let isEmptied = try table.appliedPosition().keyCount == 0 && !losses.isLostKeyCountExact
            let cost = (isEmptied ? .max : losses.lostKeys.count + lag, losses.mayHaveOutdatedValues || !losses.isLostKeyCountExact ? 1 : 0)
            if cost < best.cost { best = (replica, cost) }
        }
        var (log, losses) = try best.replica.writeTableAndLog(to: table, filledFrom: newestFirst, logPath: logPath, as: owner)
        if replicas.count > 1, best.cost != (0, 0) {
            let others = newestFirst.filter { $0.replicaDirectory != best.replica.replicaDirectory }.map {
                "\($0.replicaDirectory) (slot \($0.lastRecoverableSlot))"
            }
            losses.warnings.append(
                "it is taken from \(best.replica.replicaDirectory) (slot \(best.replica.lastRecoverableSlot)): a salvage of "
                    + "\(others.joined(separator: " or ")) alone may have what this one lacks")
        }
        return (log, losses)
    }

    private func writeTableAndLog(to table: BackupTable, filledFrom replicas: [ReplicaSalvage], logPath: String, as owner: ReplicaOwner)
        throws(StorageError) -> (
            BackupLog, TableLosses
        )
    {
        let losses = try salvageTable(to: table, filledFrom: replicas, as: owner)
        let log = BackupLog(path: logPath, after: try table.appliedPosition().slot, environment: .onRealFileSystem())
        try Self.forEachMergedEntryBatch(of: groupMemberLogs, after: log.slotBeforeFirstEntry) { (rows) throws(StorageError) in
            try log.append(rows)
        }
        return (log, losses)
    }

    private func salvageTable(to table: BackupTable, filledFrom replicas: [ReplicaSalvage], as owner: ReplicaOwner) throws(StorageError)
        -> TableLosses
    {
        var peers: [DamagedTable] = []
        for replica in replicas where replica.replicaDirectory != replicaDirectory {
            if let path = replica.tableAndSnapshotFiles.first?.path { peers.append(try DamagedTable(path: path)) }
        }
        var skipped: [String] = []
        for (index, (slot, path)) in tableAndSnapshotFiles.enumerated() {
            let source = try DamagedTable(path: path)
            var losses = try TableSalvage.run(from: source, peers: peers, to: table.path, as: owner, slot: .atLeast(slot)).losses
            let older = tableAndSnapshotFiles.dropFirst(index + 1).first?.path
            let lacksKeys = losses.lostKeys.count > 0 || !losses.isLostKeyCountExact
            if lacksKeys, older != nil || source.estimatedAppliedSlot == .none, try table.appliedPosition().keyCount == 0 {
                skipped.append("\(path) has no sound key, and is left out")
                continue
            }
            if lacksKeys, let older { losses.warnings.append("\(older) may have earlier values of the lost keys: decree sql reads it") }
            return addingWarnings(losses, at: try table.appliedPosition().slot, skipped)
        }
        try table.makeEmpty(for: owner)
        return addingWarnings(TableLosses(), at: .none, skipped)
    }

    /// Returns `losses` with the warnings about skipped files added. It also warns if the log begins after the table's slot, since even an
    /// intact table then lacks the writes in between.
    private func addingWarnings(_ losses: TableLosses, at slot: Slot, _ skipped: [String]) -> TableLosses {
        var losses = losses
        losses.warnings += skipped
        if let compacted = try? StoredReplica(directory: replicaDirectory).compactedUpTo, slot < compacted {
            losses.warnings.append("its table stands at slot \(slot), and its log begins behind slot \(compacted)")
            losses.mayHaveOutdatedValues = slot > .none
            losses.isLostKeyCountExact = false
        }
        if let endMarker = try? LedgerEndMarker.read(ofLedger: ReplicaDirectory.ledgerPath(replicaDirectory), FileSystem()),
            max(slot, lastRecoverableSlot) < endMarker.position.lastSlot
        {
            losses.warnings.append(
                "its files reach slot \(max(slot, lastRecoverableSlot)), and its log had reached slot \(endMarker.position.lastSlot)")
            losses.mayHaveOutdatedValues = true
            losses.isLostKeyCountExact = false
        }
        return losses
    }
}
