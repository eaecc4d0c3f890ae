package import DecreePaxos
package import DecreeSQLite
import DecreeShardState

extension ReplicaDirectory {
    /// The interval, in slots, at which a replica hashes its table for comparison with its peers. It is this long because each hash has to
    /// read every session.
    package static let slotsBetweenTableHashes: UInt64 = 1024

    /// Reads the replica's files, and decides how to open or repair them. If the replica can't start, this throws and leaves its files
    /// unchanged. It blocks the calling thread.
    package func planStartup(_ environment: StorageEnvironment) throws(StorageError) -> StartupPlan {
        environment.onOpeningStep(.check)
        try environment.fileSystem.makeDirectory(path)
        FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment).releaseReserveIfTooFullToOpen()
        do throws(StorageError) { return try planner(environment).decide() } catch {
            guard error.wasDetectedInAdvance, try tryDeleteUnrecordedTables(environment) else { throw error }
        }
        return try planner(environment).decide()
    }

    /// Opens the replica, or creates it if there is none, and increments its boot counter. It blocks the calling thread. `verdict` is the
    /// result of `planStartup`. If it is nil, this function calls `planStartup` itself.
    ///
    /// `nodeNames` are the nodes' names in the cluster file. Without a `readerExecutor`, long reads run on `snapshotExecutor`.
    package func open(
        ledgerExecutor: any StorageExecutor, tableExecutor: any StorageExecutor, writerExecutor: any StorageExecutor,
        snapshotExecutor: any StorageExecutor, readerExecutor: (any StorageExecutor)? = nil, handlers: StorageHandlers,
        nodeNames: [NodeID: String] = [:], verdict: StartupPlan? = nil,
        environment: StorageEnvironment = .onRealFileSystem(), hashEvery: UInt64 = Self.slotsBetweenTableHashes, random: () -> UInt64
    ) throws(StorageError) -> OpenReplica {
        let executors = Executors(
            ledger: ledgerExecutor, table: tableExecutor, writer: writerExecutor, snapshots: snapshotExecutor,
            reader: readerExecutor ?? snapshotExecutor)
        func carryOut(_ verdict: StartupPlan) throws(StorageError) -> OpenReplica {
            do throws(StorageError) {
                return try openFiles(verdict, executors, handlers, nodeNames: nodeNames, environment, hashEvery: hashEvery, random: random)
            } catch {
                // Opening reads more ledger pages than `planStartup` did. If one of them is damaged, plan again, with a repair.
                guard error.isLedgerPageDamage, case .open = verdict.ledger else { throw error }
                return try carryOut(planner(environment).decide(ledgerDamage: error))
            }
        }
        do throws(StorageError) {
            if let verdict { return try carryOut(verdict) }
            return try carryOut(planStartup(environment))
        } catch {
            // If the disk was unexpectedly full, delete the reserve file and retry. A quota can run out despite free space.
            let space = FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)
            guard error.kind == .full, !error.wasDetectedInAdvance, space.releaseReserve() else { throw error }
        }
        return try carryOut(planStartup(environment))
    }

    private func planner(_ environment: StorageEnvironment) -> StartupPlanner {
        StartupPlanner(directory: path, owner: owner, environment: environment, scratchDirectory: path, readsAllRows: false)
    }

    /// Deletes the table files that a crashed repair left unrecorded in the ledger, to free space. Returns whether there were any.
    private func tryDeleteUnrecordedTables(_ environment: StorageEnvironment) throws(StorageError) -> Bool {
        let source = try ClosedLedgerFiles(path: Self.ledgerPath(path), environment.fileSystem)
        let files = TableFiles(path, environment.fileSystem)
        guard let named = try? source.verifiedContents()?.position.tableGeneration, try files.generationsOnDisk().contains(named),
            try files.generationsOnDisk().contains(where: { $0 > named })
        else { return false }
        try files.deleteGenerations { $0 > named }
        return true
    }

    /// Repairs or restores the ledger's files as `verdict` prescribes, and opens the ledger.
    private func openLedger(
        _ verdict: StartupPlan, _ handlers: StorageHandlers, nodeNames: [NodeID: String], _ environment: StorageEnvironment,
        random: () -> UInt64
    ) throws(StorageError) -> sending LedgerFile {
        let (fileSystem, source) = (environment.fileSystem, verdict.source)
        switch verdict.ledger {
        case .open:
            try Self.prepareWAL(of: source, fileSystem)
            if source.usesWALLink {
                handlers.onOperatorNotice("\(source.path)-wal was deleted or cut, and is put back from \(source.walPath)")
            }
        case .finishRepair: try LedgerRepair(inReplica: path, fileSystem).finishReplacement()
        case .replace(let copy, let damage):
            try LedgerRepair(inReplica: path, fileSystem).replaceLedger(by: copy)
            handlers.onOperatorNotice("\(damage.cause); it is made again from its live rows, with its promise and all open entries")
        }
        try Self.invalidateWALIndex(of: source.path, fileSystem)
        fileSystem.prepareWALIndex(of: source.path)
        let (walPath, linkPath) = (source.path + "-wal", ClosedLedgerFiles.walLinkPath(ofLedger: source.path))
        if fileSystem.fileIdentity(of: linkPath) != fileSystem.fileIdentity(of: walPath) { try fileSystem.delete(linkPath) }
        let fresh = LedgerFile.InitialState(
            incarnation: Incarnation(random: random(), isWitness: createsReplicaAsWitness),
            bootstrapStage: replacesLostReplica ? .notMember : .bootstrapping,
            tableGeneration: try TableFiles(path, fileSystem).nextGeneration(above: 0))
        let start: LedgerFile.OpenMode? = verdict.contents.map { contents in
            // Find how far the main file is durable. If the WAL has frames, a checkpoint may not have been synced, so ask the `-end` file.
            let inFile =
                source.wal.frameCountSinceRestart == 0 ? contents.position.chosenUpTo : source.endMarker?.checkpointedChosenUpTo ?? .none
            return .existing(lastSlot: contents.position.lastSlot, checkpointedChosenUpTo: inFile)
        }
        let ledger = try LedgerFile(
            path: source.path, environment: environment, owner: owner, start: start ?? .new(fresh),
            startNumber: Self.nonzeroBootNumber(random()), nodeNames: nodeNames)
        fileSystem.tryHardLink(walPath, as: linkPath)
        return ledger
    }

    private struct Executors {
        let ledger: any StorageExecutor
        let table: any StorageExecutor
        let writer: any StorageExecutor
        let snapshots: any StorageExecutor
        let reader: any StorageExecutor
    }

    private func openFiles(
        _ verdict: StartupPlan, _ executors: Executors, _ handlers: StorageHandlers, nodeNames: [NodeID: String],
        _ environment: StorageEnvironment, hashEvery: UInt64, random: () -> UInt64
    ) throws(StorageError) -> OpenReplica {
        environment.onOpeningStep(.open)
        let files = TableFiles(path, environment.fileSystem)
        var ledger = try openLedger(verdict, handlers, nodeNames: nodeNames, environment, random: random)
        for line in try ViewsAndTriggers.restore(in: ledger.connection, .ledger) { handlers.onOperatorNotice(line) }
        let folder = try SnapshotFolder(path: Self.snapshotsPath(path), environment.fileSystem)
        let receiver = try SnapshotReceiver(folderPath: folder.path, environment.fileSystem)
        var recovery = TableRecovery(
            builder: TableBuilder(
                planner: planner(environment), owner: owner, slotsBetweenTableHashes: hashEvery, snapshotFolder: folder,
                writerExecutor: executors.writer, handlers: handlers))
        let recovered = try recovery.recover(verdict.table, &ledger)
        try RepairScratchFile.delete(RepairScratchFile.Kind.allCases, in: path, environment.fileSystem)
        files.pointTableSymlink(to: ledger.acceptor.tableGeneration, onFailure: handlers.onOperatorNotice)
        // Delete the tables of other generations only if this replica is a member and its own table is complete. Otherwise an old table may
        // be the group's last copy of the data.
        if ledger.acceptor.bootstrapStage == .bootstrapped, recovered.peerSnapshotSlotMin == nil {
            try files.deleteGenerations { [current = ledger.acceptor.tableGeneration] in $0 != current }
        }
        let memory = recovered.unflushedReplayChanges.nonRowState
        let postponed = recovered.entriesForBackgroundReplay
        let applied = AppliedTable(
            path: recovered.file.path, checksums: recovered.file.checksums, recovered.unflushedReplayChanges, rest: postponed,
            environment: environment,
            slotsPerTableHash: hashEvery)
        let appliedUpTo = postponed.last?.slot ?? memory.tableState.appliedUpTo
        let state = try initialLedgerState(
            ledger, memory.tableState, appliedUpTo: appliedUpTo, leastSlot: recovered.peerSnapshotSlotMin)
        let file = recovered.file
        let tableState = file.state
        ledger.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
        file.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
        // Recovery has filled SQLite's cache with pages that are mostly not needed again. Free that memory before the node opens its next
        // replica.
        file.connection.releasePageCache()
        if environment.limits.closesTableFileAfterStartup { ledger.connection.releasePageCache() }
        let ledgerStore = LedgerStore(
            ledger, nodeDirectory: nodeDirectory, environment: environment, executor: executors.ledger,
            handlers: handlers)
        let tableStore = TableStore(
            applied, file: file, ledger: ledgerStore, nodeDirectory: nodeDirectory, environment: environment, executor: executors.table,
            writerExecutor: executors.writer, readerExecutor: executors.reader, handlers: handlers)
        ledgerStore.attachTable(tableStore)
        let snapshots = SnapshotStore(
            SnapshotStoreState(folder: recovery.builder.snapshotFolder, receiver: receiver), replicaDirectory: path,
            tableStateAtOpen: tableState,
            table: tableStore,
            ledger: ledgerStore, environment: environment, executor: executors.snapshots, handlers: handlers)
        return OpenReplica(
            ledgerState: state, backgroundReplayLastSlot: appliedUpTo, appliedUpToAtOpen: memory.tableState.appliedUpTo,
            keyTransfers: memory.machine.transfers,
            ledger: ledgerStore,
            table: tableStore, snapshots: snapshots)
    }

    static func nonzeroBootNumber(_ random: UInt64) -> UInt32 { max(UInt32(truncatingIfNeeded: random), 1) }

    private func initialLedgerState(
        _ ledger: borrowing LedgerFile, _ table: TableState, appliedUpTo: Slot, leastSlot: Slot?
    ) throws(StorageError) -> LedgerState {
        var state = try ledger.recoveredPaxosState(appliedUpTo: appliedUpTo)
        if let leastSlot { state.compactedUpTo = max(state.compactedUpTo, leastSlot) }
        if table.appliedUpTo == state.chosenUpTo { state.stampAtChosen = max(state.stampAtChosen, table.lastAppliedStamp) }
        return state
    }
}
