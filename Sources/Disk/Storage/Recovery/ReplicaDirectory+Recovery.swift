package import DecreePaxos
package import DecreeSQLite
import DecreeShardState

extension ReplicaDirectory {
    /// The interval, in slots, at which a replica hashes its table for comparison with its peers. It is this long because each hash has to
    /// read every session.
    package static let slotsBetweenTableHashes: UInt64 = 1024

    /// Opens the replica, or creates it if there is none, and increments its boot counter. It blocks the calling thread.
    ///
    /// - A table without its ledger is refused. It may be the only copy, and the promises are unknown.
    /// - A damaged ledger is made again from its live rows, if those are provably complete.
    /// - With a ledger but without a table that fits it, the table is made again: from one of the replica's own snapshots, from the
    ///   log, from its own intact rows, or else, later, from a peer's snapshot.
    ///
    /// `nodeNames` are the nodes' names in the cluster file. Without a `readerExecutor`, long reads run on `snapshotExecutor`.
    package func open(
        ledgerExecutor: any StorageExecutor, tableExecutor: any StorageExecutor, writerExecutor: any StorageExecutor,
        snapshotExecutor: any StorageExecutor, readerExecutor: (any StorageExecutor)? = nil, handlers: StorageHandlers,
        nodeNames: [NodeID: String] = [:],
        environment: StorageEnvironment = .onRealFileSystem(), hashEvery: UInt64 = Self.slotsBetweenTableHashes, random: () -> UInt64
    ) throws(StorageError) -> OpenReplica {
        let executors = Executors(
            ledger: ledgerExecutor, table: tableExecutor, writer: writerExecutor, snapshots: snapshotExecutor,
            reader: readerExecutor ?? snapshotExecutor)
        func openFiles() throws(StorageError) -> OpenReplica {
            try self.openFiles(executors, handlers, nodeNames: nodeNames, environment, hashEvery: hashEvery, random: random)
        }
        func openRepairingLedger() throws(StorageError) -> OpenReplica {
            try environment.fileSystem.makeDirectory(path)
            let (repair, marker) = (LedgerRepair(of: self, environment), SuspectMarker(ofLedgerIn: path, environment.fileSystem))
            try repair.finishExchangeIfBegun()
            let damage: StorageError
            if let reason = try marker.readReason(), try !Self.hasLostLedger(path, environment.fileSystem) {
                try Self.checkWALIsNotLost(ofLedger: Self.ledgerPath(path), environment.fileSystem)
                damage = .ledgerDamaged(Self.ledgerPath(path), "its replica has found damage while it ran (\(reason))")
            } else {
                do throws(StorageError) { return try openFiles() } catch { damage = error }
            }
            guard damage.isOfLedgerPages, try repair.tryRepair() else { throw damage }
            try marker.remove()
            handlers.onOperatorNotice("\(damage.cause); it is made again from its live rows, with its promise and all open entries")
            return try openFiles()
        }
        let space = FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)
        space.releaseReserveIfTooFullToOpen()
        do throws(StorageError) { return try openRepairingLedger() } catch {
            // A quota does not show in the free space.
            guard error.kind == .full, !error.isForeseen, space.releaseReserve() else { throw error }
        }
        return try openRepairingLedger()
    }

    private struct Executors {
        let ledger: any StorageExecutor
        let table: any StorageExecutor
        let writer: any StorageExecutor
        let snapshots: any StorageExecutor
        let reader: any StorageExecutor
    }

    private func openFiles(
        _ executors: Executors, _ handlers: StorageHandlers, nodeNames: [NodeID: String], _ environment: StorageEnvironment,
        hashEvery: UInt64, random: () -> UInt64
    ) throws(StorageError) -> OpenReplica {
        let files = TableFiles(path, environment.fileSystem)
        // Check this before SQLite opens the ledger: it would create the missing file, and delete the write-ahead log that is left.
        guard try !Self.hasLostLedger(path, environment.fileSystem) else { throw .lostLedger(Self.ledgerPath(path)) }
        try Self.prepareWAL(ofLedger: Self.ledgerPath(path), environment.fileSystem)
        let fresh = LedgerFile.InitialState(
            incarnation: Incarnation(random: random(), isWitness: createsReplicaAsWitness),
            bootstrapStage: replacesLostReplica ? .notMember : .bootstrapping,
            tableGeneration: try files.nextGeneration(above: 0))
        var ledger = try LedgerFile(
            path: Self.ledgerPath(path), environment: environment, owner: owner, fresh: try files.generationsOnDisk().isEmpty ? fresh : nil,
            startNumber: Self.nonzeroBootNumber(random()), nodeNames: nodeNames)
        for line in try DerivedSchema.restore(in: ledger.connection, .ledger) { handlers.onOperatorNotice(line) }
        let folder = try SnapshotFolder(path: Self.snapshotsPath(path), environment.fileSystem)
        let receiver = try SnapshotReceiver(folderPath: folder.path, environment.fileSystem)
        var recovery = TableRecovery(
            replicaDirectory: path, owner: owner, environment: environment, slotsBetweenTableHashes: hashEvery, snapshotFolder: folder,
            writerExecutor: executors.writer, handlers: handlers)
        let recovered = try recovery.recover(&ledger)
        files.pointTableSymlink(to: ledger.acceptor.tableGeneration, onFailure: handlers.onOperatorNotice)
        // Delete the tables of other generations only if this replica is a member and its own table is complete. Otherwise an old table may
        // be the group's last copy of the data.
        if ledger.acceptor.bootstrapStage == .bootstrapped, recovered.requiredPeerSnapshotSlotMin == nil {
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
            ledger, memory.tableState, appliedUpTo: appliedUpTo, leastSlot: recovered.requiredPeerSnapshotSlotMin)
        let lastSlot: Slot = state.entries.reduce(state.chosenUpTo) { max($0, $1.slot) }
        let file = recovered.file
        let tableState = file.state
        ledger.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
        file.connection.setBusyTimeout(milliseconds: Int32(Database.busyTimeoutMilliseconds))
        // Recovery has filled SQLite's cache with pages that are mostly not needed again. Free that memory before the node opens its next
        // replica.
        file.connection.releaseCache()
        if environment.limits.closesTableFileAfterStartup { ledger.connection.releaseCache() }
        let ledgerStore = LedgerStore(
            ledger, lastSlot: lastSlot, nodeDirectory: nodeDirectory, environment: environment, executor: executors.ledger,
            handlers: handlers)
        let tableStore = TableStore(
            applied, file: file, ledger: ledgerStore, nodeDirectory: nodeDirectory, environment: environment, executor: executors.table,
            writerExecutor: executors.writer, readerExecutor: executors.reader, handlers: handlers)
        ledgerStore.attachTable(tableStore)
        let snapshots = SnapshotStore(
            SnapshotStoreState(folder: recovery.snapshotFolder, receiver: receiver), replicaDirectory: path, tableStateAtOpen: tableState,
            table: tableStore,
            ledger: ledgerStore, environment: environment, executor: executors.snapshots, handlers: handlers)
        return OpenReplica(
            ledgerState: state, backgroundReplayLastSlot: appliedUpTo, appliedUpToAtOpen: memory.tableState.appliedUpTo,
            keyTransfers: memory.machine.transfers,
            ledger: ledgerStore,
            table: tableStore, snapshots: snapshots)
    }

    static func nonzeroBootNumber(_ random: UInt64) -> UInt32 { max(UInt32(truncatingIfNeeded: random), 1) }

    /// The state that the Paxos core starts from.
    private func initialLedgerState(
        _ ledger: borrowing LedgerFile, _ table: TableState, appliedUpTo: Slot, leastSlot: Slot?
    ) throws(StorageError) -> LedgerState {
        var state = try ledger.recoveredPaxosState(appliedUpTo: appliedUpTo)
        if let leastSlot { state.compactedUpTo = max(state.compactedUpTo, leastSlot) }
        if table.appliedUpTo == state.chosenUpTo { state.stampAtChosen = max(state.stampAtChosen, table.lastAppliedStamp) }
        return state
    }
}
