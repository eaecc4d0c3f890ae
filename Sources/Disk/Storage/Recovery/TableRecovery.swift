import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Brings a replica's table up to date at a start. It opens the table that the ledger names and *rolls it forward*: it applies the chosen
/// log entries that the file lacks. A missing or damaged table is *rebuilt* under a new generation, from a snapshot, from the log
/// or from its own intact rows (docs/internals/start.md).
///
/// Unless there is damage, it reads only the end of the log and what SQLite reads to open a file, and never all rows.
struct TableRecovery: Sendable {
    let replicaDirectory: String
    let owner: ReplicaOwner
    let environment: StorageEnvironment
    let slotsBetweenTableHashes: UInt64
    var snapshotFolder: SnapshotFolder
    let writerExecutor: any StorageExecutor
    let handlers: StorageHandlers
    /// The path and page checksums of the table that was opened last, kept to see whether an error came from a checksum mismatch.
    var lastOpenedTable: (path: String, checksums: PageChecksums)?

    private var tableFiles: TableFiles { TableFiles(replicaDirectory, environment.fileSystem) }

    struct RecoveredTable: ~Copyable {
        let file: TableFile
        /// The in-memory changes of the replayed entries, which are not written to the table's file yet.
        let unflushedReplayChanges: AppliedTable.StateAfterReplay
        /// The last chosen entries, which the table applies only after the replica has started. Applying them is slow while the file is not
        /// cached, so postponing them lets the group elect a leader in the meantime.
        let entriesForBackgroundReplay: [SlottedEntry]
        /// If a gap in the log keeps the table from catching up, the lowest slot at which a peer's snapshot bridges it. Otherwise nil.
        let requiredPeerSnapshotSlotMin: Slot?
    }

    /// Opens the table file that the ledger refers to, and applies the chosen entries that it lacks, except for the last few. If a page
    /// fails its checksum, it marks the table as suspect and starts over once. That second attempt verifies all rows.
    mutating func recover(_ ledger: inout LedgerFile) throws(StorageError) -> sending RecoveredTable {
        do throws(StorageError) {
            return try rollForward(&ledger)
        } catch {
            guard let (path, checksums) = lastOpenedTable.take(), let mismatch = checksums.mismatch else { throw error }
            try SuspectMarker(ofTable: path, environment.fileSystem).create(mismatch)
        }
        return try rollForward(&ledger)
    }

    /// Whether the error proves that the table is damaged. A page checksum mismatch does not, since the fault may be in the separate file
    /// of checksums.
    private func provesTableDamage(_ error: StorageError) -> Bool { error.kind == .damaged && lastOpenedTable?.checksums.mismatch == nil }

    private mutating func rollForward(_ ledger: inout LedgerFile) throws(StorageError) -> sending RecoveredTable {
        var table = try openOrRebuildTable(&ledger)
        var leastSlot: Slot?
        var isRebuilt = false
        var postponed: [SlottedEntry] = []
        let chosenUpTo = ledger.acceptor.chosenUpTo
        while table.appliedTable.appliedUpTo < chosenUpTo {
            let applied = table.appliedTable.appliedUpTo
            var entries = try nextEntriesToReplay(after: applied, in: ledger, isMemoryFull: table.appliedTable.isNextBatchFull)
            guard let last = entries.last else {
                leastSlot = try snapshotSlotToBridgeLogGap(ledger, above: applied)
                break
            }
            if last.slot == chosenUpTo {
                let postponedCount = backgroundReplayEntryCount(of: entries, isMemoryFull: table.appliedTable.isNextBatchFull)
                guard postponedCount < entries.count else {
                    postponed = entries
                    break
                }
                entries.removeLast(postponedCount)
            }
            do throws(StorageError) {
                if table.appliedTable.isNextBatchFull {
                    try table.replay(entries)
                } else {
                    try table.replayUntilBatchIsFull(entries[...])
                }
            } catch {
                guard provesTableDamage(error), !isRebuilt else { throw error }
                isRebuilt = true
                table = try rebuildTable(&ledger, because: error.description)
            }
        }
        return RecoveredTable(
            file: table.file, unflushedReplayChanges: table.appliedTable.stateAfterReplay, entriesForBackgroundReplay: postponed,
            requiredPeerSnapshotSlotMin: leastSlot)
    }

    /// Reads the next chunk of chosen entries to replay. The log's last entries are returned as one chunk, so that the caller can postpone
    /// them until the replica has started.
    ///
    /// The table buffers changes in memory and writes them in batches, so a crash under load leaves up to two batches to replay. Once the
    /// first has filled the buffer, all remaining entries form the last chunk if they fit one batch. The replica can then start without
    /// waiting for the first batch to be written.
    private func nextEntriesToReplay(after applied: Slot, in ledger: borrowing LedgerFile, isMemoryFull: Bool) throws(StorageError)
        -> [SlottedEntry]
    {
        let (limits, chosenUpTo) = (environment.limits, ledger.acceptor.chosenUpTo)
        let remaining = applied.distance(to: chosenUpTo)
        if isMemoryFull, remaining <= limits.entriesPerBatchMax {
            let batchBytes = min(limits.bytesPerBatchMax, environment.writeMemoryBudget.bytesPerReplica)
            return try ledger.readLogChunk(from: applied.next, through: chosenUpTo, byteLimit: batchBytes).entries
        }
        let early = remaining - limits.logReplayChunkEntriesMax
        return try ledger.readLogChunk(
            from: applied.next, through: early > 0 ? applied.advanced(by: early) : chosenUpTo, byteLimit: limits.logReplayChunkBytesMax,
            countLimit: limits.logReplayChunkEntriesMax
        ).entries
    }

    /// How many entries at the end of `entries` can be left to apply after the replica has started. The limit on them counts commands, of
    /// which one entry can hold several.
    private func backgroundReplayEntryCount(of entries: [SlottedEntry], isMemoryFull: Bool) -> Int {
        var entriesLeft = max(isMemoryFull ? environment.limits.entriesPerBatchMax : 0, environment.limits.logReplayChunkEntriesMax)
        var count = 0
        for slotted in entries.reversed() where entriesLeft > 0 {
            entriesLeft -= slotted.entry.commandCount
            count += 1
        }
        return count
    }

    /// Handles a log that lacks an intact entry right after `slot`. Returns the lowest slot at which a peer's snapshot bridges the gap, and
    /// throws if the group has no peer.
    private func snapshotSlotToBridgeLogGap(_ ledger: borrowing LedgerFile, above slot: Slot) throws(StorageError) -> Slot {
        if try isOnlyMember(ledger) {
            throw .soleReplicaDamaged("\(ledger.path) has no sound row at slot \(slot.next)", inReplica: replicaDirectory)
        }
        let damage = try ledger.newestDamagedChosenSlot(above: slot)
        let least = max(damage ?? .none, ledger.acceptor.compactedUpTo)
        let gap = slot < ledger.acceptor.compactedUpTo ? "has compacted slot" : "has no sound row at slot"
        handlers.onOperatorNotice("\(ledger.path) \(gap) \(slot.next): a peer's snapshot, at slot \(least) or above, is needed")
        return least
    }

    /// Opens the table that the ledger names. If it can't be used, a new one replaces it: a copy of one of the replica's own snapshots, or
    /// an empty one.
    private mutating func openOrRebuildTable(_ ledger: inout LedgerFile) throws(StorageError) -> sending TableBeingOpened {
        let generation = ledger.acceptor.tableGeneration
        let path = ReplicaDirectory.tablePath(replicaDirectory, generation: generation)
        let exists = try tableFiles.generationsOnDisk().contains(generation)
        // No table is lost if nothing was ever chosen: the replica is new, or its first start ended before it created the file.
        if !exists, ledger.acceptor.chosenUpTo == .none, try tableFiles.nextGeneration(above: 0) <= generation {
            return try createTable(expectedTableState(generation, ledger))
        }
        guard exists else {
            try checkLedgerIsNotBehindNewestTable(ledger)
            let former = try tableFiles.generationsOnDisk().max().map { ReplicaDirectory.tablePath(replicaDirectory, generation: $0) }
            return try rebuildTable(&ledger, because: "\(path) is missing" + (former.map { ", and \($0) was given up" } ?? ""))
        }
        let log = try ReplicaDirectory.rewriteWALInPlace(
            ofTable: path, environment.fileSystem, executor: writerExecutor, failed: handlers.onFailure)
        var table: TableBeingOpened
        do throws(StorageError) {
            table = try openTable(expectedTableState(generation, ledger), log, logBeginsAfter: ledger.acceptor.compactedUpTo)
        } catch {
            guard provesTableDamage(error) else { throw error }
            return try rebuildTable(&ledger, because: error.description, mayBeRepaired: true)
        }
        try checkLedgerIsNotBehindTable(ledger, appliedUpTo: table.appliedTable.appliedUpTo, of: path)
        if table.appliedTable.appliedUpTo < ledger.acceptor.chosenUpTo, let repaired = try repairFormerTable(&ledger) { return repaired }
        if table.appliedTable.appliedUpTo < ledger.acceptor.compactedUpTo {
            if try awaitsPeerSnapshot(table.appliedTable.appliedUpTo, ledger) { return table }
            let positions =
                "it stands at slot \(table.appliedTable.appliedUpTo), and the log begins behind slot \(ledger.acceptor.compactedUpTo)"
            return try rebuildTable(&ledger, because: "\(path) is too old: \(positions)")
        }
        // After a torn tail, checkpoint to restart the write-ahead log. Otherwise old frames would remain after this process's new ones,
        // and the next start could mistake that for damage.
        if log.hasTornTail { _ = try table.file.checkpoint(isForced: true) }
        return table
    }

    private mutating func openTable(_ expected: TableState, _ log: WriteAheadLog, logBeginsAfter compactedUpTo: Slot = .none)
        throws(StorageError) -> sending TableBeingOpened
    {
        let path = ReplicaDirectory.tablePath(replicaDirectory, generation: expected.fileGeneration)
        return try openTable(
            path, expected,
            PageChecksumLoader(tablePath: path, environment: environment).loadOrRecompute(
                as: expected, log, logBeginsAfter: compactedUpTo, noticed: handlers.onOperatorNotice))
    }

    private mutating func createTable(_ expected: TableState) throws(StorageError) -> sending TableBeingOpened {
        let path = ReplicaDirectory.tablePath(replicaDirectory, generation: expected.fileGeneration)
        return try openTable(path, expected, PageChecksumLoader(tablePath: path, environment: environment).createTableAndChecksums())
    }

    private mutating func openTable(_ path: String, _ expected: TableState, _ checksums: PageChecksums) throws(StorageError)
        -> sending TableBeingOpened
    {
        lastOpenedTable = (path, checksums)
        return try TableBeingOpened(
            path: path, checksums: checksums, environment: environment, expected: expected, slotsPerTableHash: slotsBetweenTableHashes)
    }

    private func expectedTableState(_ generation: UInt64, _ ledger: borrowing LedgerFile) -> TableState {
        TableState(owner: owner, incarnation: ledger.identity.incarnation, fileGeneration: generation)
    }

    /// Creates a replacement for the table, from one of the replica's own snapshots, from its own rows or else empty. It gets a new
    /// file name, so that neither the old table's write-ahead log nor an `sqlite3` shell that has the old table open can affect it.
    /// `mayBeRepaired` says that the old table is closed, and that its file is at fault rather than what was written to it.
    private mutating func rebuildTable(_ ledger: inout LedgerFile, because reason: String, mayBeRepaired: Bool = false)
        throws(StorageError) -> sending TableBeingOpened
    {
        if let slot = try rebuildTableFromOwnSnapshot(&ledger) {
            handlers.onOperatorNotice("\(reason); it is made again from this replica's own snapshot at slot \(slot)")
            return try openTable(expectedTableState(ledger.acceptor.tableGeneration, ledger), WriteAheadLog())
        }
        let hasWholeLog: Bool = ledger.acceptor.compactedUpTo == .none ? try ledger.newestDamagedChosenSlot(above: .none) == nil : false
        let damaged: UInt64 = ledger.acceptor.tableGeneration
        if !hasWholeLog, try isOnlyMember(ledger) {
            if mayBeRepaired, let repaired = try repairTable(of: damaged, &ledger, because: reason) { return repaired }
            // Throw before the ledger switches to a new table file, so that an operator can still put the old one back.
            throw .soleReplicaDamaged(reason, inReplica: replicaDirectory)
        }
        // A peer's snapshot comes sooner than a repair, and the replica votes meanwhile.
        if !hasWholeLog, mayBeRepaired { tableFiles.markRepairable(damaged) }
        let generation = try tableFiles.nextGeneration(above: ledger.acceptor.tableGeneration)
        try ledger.setCurrentTable(generation: generation)
        handlers.onOperatorNotice("\(reason); it is made again, \(hasWholeLog ? "from the log" : "from a peer's snapshot")")
        return try createTable(expectedTableState(generation, ledger))
    }

    /// Tries to repair the table that was given up for a peer's snapshot, which has not come. Only a lack of space leaves another try.
    private mutating func repairFormerTable(_ ledger: inout LedgerFile) throws(StorageError) -> sending TableBeingOpened? {
        guard let former = try tableFiles.repairableGeneration() else { return nil }
        do throws(StorageError) {
            if let repaired = try repairTable(of: former, &ledger, because: "no peer has sent a snapshot") { return repaired }
            handlers.onOperatorNotice("the intact rows of the damaged table are not all of them: only a peer's snapshot can replace it")
        } catch {
            guard error.kind == .full else { throw error }
            handlers.onOperatorNotice("\(error.cause); it waits for that, or for a peer's snapshot")
            return nil
        }
        try tableFiles.unmarkRepairable(former)
        return nil
    }

    /// Returns nil, and leaves the ledger as it is, unless the intact rows of that table are provably all of them.
    private mutating func repairTable(of generation: UInt64, _ ledger: inout LedgerFile, because reason: String) throws(StorageError)
        -> sending TableBeingOpened?
    {
        let (path, copyPath) = (
            ReplicaDirectory.tablePath(replicaDirectory, generation: generation), snapshotFolder.snapshotBeingInstalledPath
        )
        try deleteUnadoptedTables(ledger)
        defer { try? snapshotFolder.deleteUnfinishedInstallation() }
        let repair = TableRepair(expected: expectedTableState(generation, ledger), tablePath: path, environment: environment)
        guard let proven = try repair.copyIfProven(to: copyPath, reaching: ledger.acceptor.compactedUpTo) else { return nil }
        try checkLedgerIsNotBehindTable(ledger, appliedUpTo: proven.appliedUpTo, of: path)
        try ledger.setCurrentTable(generation: try adoptCopy(isUnverified: proven.isUnverifiedCopyFromPeer, ledger))
        handlers.onOperatorNotice(
            "\(reason); it is made again from its intact rows: the stored hashes prove all \(proven.keyCount) keys at slot \(proven.appliedUpTo)"
        )
        return try openTable(expectedTableState(ledger.acceptor.tableGeneration, ledger), WriteAheadLog())
    }

    /// A crash may have left the result of an earlier repair under a name that the ledger has not recorded. It takes the space of the next.
    private func deleteUnadoptedTables(_ ledger: borrowing LedgerFile) throws(StorageError) {
        try checkLedgerIsNotBehindNewestTable(ledger)
        try tableFiles.deleteGenerations { [current = ledger.acceptor.tableGeneration] in $0 > current }
    }

    /// Turns the verified file at `snapshotBeingInstalledPath` into a durable table, and returns its generation. The ledger has yet to name it.
    private func adoptCopy(isUnverified: Bool, _ ledger: borrowing LedgerFile) throws(StorageError) -> UInt64 {
        var own = expectedTableState(ledger.acceptor.tableGeneration, ledger)
        own.isUnverifiedCopyFromPeer = isUnverified
        let path: String = snapshotFolder.snapshotBeingInstalledPath
        let checksums = try PageChecksumLoader(tablePath: path, environment: environment).computeFromFile()
        return try tableFiles.convertSnapshotToNextTable(path, checksums: checksums, as: own, environment).fileGeneration
    }

    /// Rebuilds the table from the newest snapshot that the log continues from, and whose rows a quorum has confirmed. Returns its slot, or
    /// nil if there is none. An unconfirmed snapshot is not used, since it may have the same damage as the table.
    private mutating func rebuildTableFromOwnSnapshot(_ ledger: inout LedgerFile) throws(StorageError) -> Slot? {
        let least = max(ledger.acceptor.compactedUpTo, Slot(1))
        while let offer = snapshotFolder.newestConfirmedByQuorum(atLeast: least) {
            try checkLedgerIsNotBehindTable(ledger, appliedUpTo: offer.slot, of: snapshotFolder.filePath(offer.slot))
            guard try snapshotFolder.keepOnlyIfIntact(offer), let contents = try copySnapshotForInstall(offer) else {
                try snapshotFolder.delete(offer.slot)
                continue
            }
            let generation: UInt64 = try adoptCopy(isUnverified: contents.tableState.isUnverifiedCopyFromPeer, ledger)
            let adoption = SnapshotInstallRecord(
                slot: offer.slot, lastEntryStamp: contents.tableState.lastAppliedStamp, configurationHistory: contents.configurationHistory,
                tableGeneration: generation, isFromPeer: false)
            try ledger.recordSnapshotInstall(adoption)
            return offer.slot
        }
        return nil
    }

    /// Copies the snapshot to `snapshotBeingInstalledPath`, verifies the copy, and returns its metadata. Returns nil if it is damaged, or
    /// belongs to another shard or slot.
    private func copySnapshotForInstall(_ offer: SnapshotOffer) throws(StorageError) -> VerifiedSnapshotMetadata? {
        try snapshotFolder.deleteUnfinishedInstallation()
        guard try environment.fileSystem.copy(snapshotFolder.filePath(offer.slot), to: snapshotFolder.snapshotBeingInstalledPath) else {
            return nil
        }
        do throws(StorageError) {
            let contents = try VerifiedSnapshotMetadata(path: snapshotFolder.snapshotBeingInstalledPath, vfs: environment.vfs)
            let found = contents.tableState.owner
            return found.cluster == owner.cluster && found.shard == owner.shard && contents.tableState.appliedUpTo == offer.slot
                ? contents : nil
        } catch {
            guard error.kind == .damaged || error.kind == .foreign else { throw error }
            return nil
        }
    }

    private func isOnlyMember(_ ledger: borrowing LedgerFile) throws(StorageError) -> Bool {
        try ConfigurationHistory.read(ledger.connection).hasSingleMember
    }

    /// Whether the table is an empty one that waits for a peer's snapshot. Rebuilding it would only make another empty table at each start.
    private func awaitsPeerSnapshot(_ appliedUpTo: Slot, _ ledger: borrowing LedgerFile) throws(StorageError) -> Bool {
        guard appliedUpTo == .none, snapshotFolder.newestConfirmedByQuorum(atLeast: ledger.acceptor.compactedUpTo) == nil else {
            return false
        }
        return try !isOnlyMember(ledger)
    }

    /// Throws if there is a later table file than the one that the ledger refers to, and it has applied slots beyond the end of the log.
    /// The ledger was then replaced with an old copy. Peers would detect that, so only a group of one member needs this check.
    private func checkLedgerIsNotBehindNewestTable(_ ledger: borrowing LedgerFile) throws(StorageError) {
        guard let newest = try tableFiles.generationsOnDisk().max(), newest > ledger.acceptor.tableGeneration, try isOnlyMember(ledger)
        else { return }
        let path = ReplicaDirectory.tablePath(replicaDirectory, generation: newest)
        var state: TableState?
        // Ignore a damaged table, which can't show whether the ledger is outdated.
        do { state = try TableState.read(Database.connect(path, .readOnly, vfs: environment.vfs)) } catch {
            guard error.isOfContents else { throw error }
        }
        guard let state, state.incarnation == ledger.identity.incarnation else { return }
        try checkLedgerIsNotBehindTable(ledger, appliedUpTo: state.appliedUpTo, of: path)
    }

    private func checkLedgerIsNotBehindTable(_ ledger: borrowing LedgerFile, appliedUpTo: Slot, of path: String) throws(StorageError) {
        let lastSlot = max(try ledger.segmentMap.newestSlot(ledger.connection), ledger.acceptor.compactedUpTo, ledger.acceptor.chosenUpTo)
        if appliedUpTo > lastSlot { throw .ledgerBehindTable(ledger.path, lastSlot: lastSlot, than: path, at: appliedUpTo) }
    }
}
