import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Opens a replica's table, or rebuilds it under a new file name, as a `TableStartupPlan` prescribes. The new name keeps the old table's
/// write-ahead log, and any `sqlite3` shell that has the old table open, from affecting the new table.
struct TableBuilder: Sendable {
    let planner: StartupPlanner
    let owner: ReplicaOwner
    let slotsBetweenTableHashes: UInt64
    var snapshotFolder: SnapshotFolder
    let writerExecutor: any StorageExecutor
    let handlers: StorageHandlers
    /// The path and page checksums of the most recently opened table. After an error, they show whether a checksum mismatch caused it.
    var lastOpenedTable: (path: String, checksums: PageChecksums)?

    private var environment: StorageEnvironment { planner.environment }
    private var tableFiles: TableFiles { TableFiles(planner.directory, environment.fileSystem) }

    mutating func openOrRebuild(_ verdict: TableStartupPlan, _ ledger: inout LedgerFile) throws(StorageError) -> sending TableBeingOpened {
        switch verdict {
        case .create: return try createTable(ledger)
        case .open(let examined): return try open(examined, &ledger)
        case .rebuild(let source, let reason): return try rebuild(from: source, because: reason, &ledger)
        }
    }

    /// Decides anew how to get a usable table, after damage was found while opening it. The table must be closed.
    func replanAfterDamage(_ ledger: borrowing LedgerFile, damage: String? = nil) throws(StorageError) -> TableStartupPlan {
        try tablePlanner(ledger).decide(ledger.connection, damage: damage)
    }

    private func tablePlanner(_ ledger: borrowing LedgerFile) throws(StorageError) -> TableStartupPlanner {
        guard let contents = try LedgerContents(ledger.connection) else { throw .ledgerFileMissing(ledger.path) }
        return TableStartupPlanner(startupPlanner: planner, ledger: contents)
    }

    private mutating func open(_ examined: UsableTable, _ ledger: inout LedgerFile) throws(StorageError) -> sending TableBeingOpened {
        if examined.appliedUpTo < ledger.acceptor.chosenUpTo, let source = try tryRepairAbandonedTable(ledger) {
            return try rebuild(from: source, because: "no peer has sent a snapshot", &ledger)
        }
        let path = tablePath(ledger)
        try ReplicaDirectory.rewriteWALInPlace(ofTable: path, environment.fileSystem, executor: writerExecutor, failed: handlers.onFailure)
        let loader = PageChecksumLoader(tablePath: path, environment: environment)
        var table = try openTable(ledger, loader.load(from: examined.checksums, examined.wal, noticed: handlers.onOperatorNotice))
        // After a torn tail, checkpoint to restart the write-ahead log. Otherwise old frames would remain after this process's new ones,
        // and the next start could mistake that for damage.
        if examined.wal.hasTornTail { _ = try table.file.checkpoint(isForced: true) }
        return table
    }

    private mutating func rebuild(from source: TableStartupPlan.Source, because reason: String, _ ledger: inout LedgerFile)
        throws(StorageError) -> sending TableBeingOpened
    {
        let checksums: PageChecksums
        let origin: String
        switch source {
        case .ownSnapshot(let offer):
            checksums = try installSnapshot(offer, &ledger)
            origin = " from this replica's own snapshot at slot \(offer.slot)"
        case .salvagedRows(let copy, let proven):
            let table = try convertToNextTable(copy.path, isUnverified: proven.isUnverifiedCopyFromPeer, ledger)
            try ledger.setCurrentTable(generation: table.state.fileGeneration)
            checksums = table.checksums
            origin = " from its intact rows: the stored hashes prove all \(proven.keyCount) keys at slot \(proven.appliedUpTo)"
        case .log:
            checksums = try switchToNewEmptyTable(&ledger)
            origin = ", from the log"
        case .peer(let mayBeRepaired):
            if mayBeRepaired { tableFiles.markRepairable(ledger.acceptor.tableGeneration) }
            checksums = try switchToNewEmptyTable(&ledger)
            origin = ", from a peer's snapshot"
        }
        handlers.onOperatorNotice("\(reason); it is made again\(origin)")
        return try openTable(ledger, checksums)
    }

    /// Tries to repair a damaged table for which no peer has sent a snapshot. A failed repair is retried later only if the disk was full.
    private func tryRepairAbandonedTable(_ ledger: borrowing LedgerFile) throws(StorageError) -> TableStartupPlan.Source? {
        guard let former = try tableFiles.repairableGeneration() else { return nil }
        // Delete the output of any earlier repair that crashed, since this repair needs the disk space.
        try tableFiles.deleteGenerations { [current = ledger.acceptor.tableGeneration] in $0 > current }
        do throws(StorageError) {
            if let source = try tablePlanner(ledger).tryRepair(generation: former, ledger.connection) { return source }
            handlers.onOperatorNotice("the intact rows of the damaged table are not all of them: only a peer's snapshot can replace it")
        } catch {
            guard error.kind == .full else { throw error }
            handlers.onOperatorNotice("\(error.cause); it waits for that, or for a peer's snapshot")
            return nil
        }
        try tableFiles.unmarkRepairable(former)
        return nil
    }

    private func installSnapshot(_ offer: SnapshotDescriptor, _ ledger: inout LedgerFile) throws(StorageError) -> PageChecksums {
        let copy = snapshotFolder.snapshotBeingInstalledPath
        try snapshotFolder.deleteUnfinishedInstallation()
        try environment.fileSystem.copy(snapshotFolder.filePath(offer.slot), to: copy)
        guard try SnapshotHash.ofFile(copy, byteCount: offer.byteCount, environment.fileSystem) == offer.fileHash else {
            throw StorageError(.inputOutput, "\(copy) is not what was written to it; check the disk, then start again")
        }
        let contents = try VerifiedSnapshotMetadata(path: copy, vfs: environment.vfs, isFileHashVerified: true)
        let table = try convertToNextTable(copy, isUnverified: contents.tableState.isUnverifiedCopyFromPeer, ledger)
        try ledger.recordSnapshotInstall(
            SnapshotInstallRecord(
                slot: offer.slot, lastEntryStamp: contents.tableState.lastAppliedStamp, configurationHistory: contents.configurationHistory,
                tableGeneration: table.state.fileGeneration, isFromPeer: false))
        return table.checksums
    }

    /// Turns a verified file into a durable table of the next generation. The caller still has to record that generation in the ledger.
    private func convertToNextTable(_ path: String, isUnverified: Bool, _ ledger: borrowing LedgerFile) throws(StorageError) -> (
        state: TableState, checksums: PageChecksums
    ) {
        var own = expectedState(ledger)
        own.isUnverifiedCopyFromPeer = isUnverified
        let checksums = try PageChecksumLoader(tablePath: path, environment: environment).computeFromFile()
        return try tableFiles.convertSnapshotToNextTable(path, checksums: checksums, as: own, environment)
    }

    private func switchToNewEmptyTable(_ ledger: inout LedgerFile) throws(StorageError) -> PageChecksums {
        let generation = try tableFiles.nextGeneration(above: ledger.acceptor.tableGeneration)
        try ledger.setCurrentTable(generation: generation)
        return try PageChecksumLoader(tablePath: tablePath(ledger), environment: environment).createTableAndChecksums()
    }

    private mutating func createTable(_ ledger: borrowing LedgerFile) throws(StorageError) -> sending TableBeingOpened {
        try openTable(ledger, PageChecksumLoader(tablePath: tablePath(ledger), environment: environment).createTableAndChecksums())
    }

    private mutating func openTable(_ ledger: borrowing LedgerFile, _ checksums: PageChecksums) throws(StorageError)
        -> sending TableBeingOpened
    {
        let (path, expected) = (tablePath(ledger), expectedState(ledger))
        lastOpenedTable = (path, checksums)
        return try TableBeingOpened(
            path: path, checksums: checksums, environment: environment, expected: expected, slotsPerTableHash: slotsBetweenTableHashes)
    }

    private func tablePath(_ ledger: borrowing LedgerFile) -> String {
        ReplicaDirectory.tablePath(planner.directory, generation: ledger.acceptor.tableGeneration)
    }

    private func expectedState(_ ledger: borrowing LedgerFile) -> TableState {
        TableState(owner: owner, incarnation: ledger.identity.incarnation, fileGeneration: ledger.acceptor.tableGeneration)
    }
}
