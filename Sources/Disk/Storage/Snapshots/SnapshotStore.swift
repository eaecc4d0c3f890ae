package import DecreePaxos
package import DecreeReplica
import DecreeSQLite
import DecreeShardState

/// Manages a replica's snapshot files, on an executor of their own so that the table does not wait for them. It copies the table into
/// snapshots for peers and backups, and it receives a peer's snapshot to replace a table that has fallen behind the log.
///
/// An *offer* names a finished snapshot by its slot, size and hash. A snapshot is *confirmed* once a quorum of replicas has reported the
/// same rows at its slot (docs/internals/snapshot-files.md).
package final class SnapshotStore: SnapshotPort, Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let table: TableStore
    let ledger: LedgerStore
    /// The table's state row when the replica was opened. A received snapshot gets this owner and incarnation when it becomes the table.
    /// The generation (the number in the table's file name) is not kept current, and is only a lower bound for later tables.
    let tableStateAtOpen: TableState
    let replicaDirectory: String
    let state: GuardedFile<SnapshotStoreState>

    var snapshotSpace: SnapshotSpaceAllocator { table.writer.snapshotSpace }

    /// How long to wait before retrying a write that found the disk full.
    static let fullDiskRetryInterval = TimeSpan.milliseconds(500)

    init(
        _ state: SnapshotStoreState, replicaDirectory: String, tableStateAtOpen: TableState, table: TableStore, ledger: LedgerStore,
        environment: StorageEnvironment,
        executor: any StorageExecutor, handlers: StorageHandlers
    ) {
        self.executor = executor
        self.handlers = handlers
        self.environment = environment
        self.table = table
        self.ledger = ledger
        self.tableStateAtOpen = tableStateAtOpen
        self.replicaDirectory = replicaDirectory
        var state = state
        let hasFiles = state.hasSnapshotFiles
        state.isRetentionCheckScheduled = hasFiles
        self.state = GuardedFile(state, onFailure: handlers.onFailure)
        guard hasFiles else { return }
        runRetentionCheck()
        scheduleTransferTimeoutCheck()
    }

    package func findOrMakeSnapshot(atLeast: Slot, mustBeNew isFresh: Bool) {
        executor.enqueue { [self] in
            guard !tableStateAtOpen.incarnation.isWitness else { return handlers.onCompletion(.snapshotReadyToSend(nil)) }
            // Requests for snapshots have to be answered in order, so offer an existing snapshot only if no earlier request is waiting.
            let found: SnapshotDescriptor?? = state.perform { (state) throws(StorageError) in
                if !isFresh, state.minimumSlotsOfWaitingRequests.isEmpty,
                    let offer = try offerNewestIntactSnapshot(atLeast: atLeast, &state)
                {
                    return offer
                }
                state.minimumSlotsOfWaitingRequests.append(atLeast)
                return nil
            }
            guard let found else { return }
            if let found { handlers.onCompletion(.snapshotReadyToSend(found)) } else { makeSnapshotIfRequested() }
        }
    }

    package func read(_ request: SnapshotChunkRequest) {
        executor.enqueue { [self] in
            let chunk: SnapshotChunk?? = state.perform { (state) throws(StorageError) in
                guard let offer = state.folder.snapshot(at: request.snapshotSlot), request.offset < offer.byteCount,
                    let bytes = try withSnapshotFile(
                        offer, &state, { (state) throws(StorageError) in try state.folder.readChunk(offer, at: request.offset) })
                else { return nil }
                return SnapshotChunk(
                    slot: offer.slot.rawValue, byteCount: offer.byteCount, hash: offer.fileHash, offset: request.offset, bytes: bytes)
            }
            if let chunk { handlers.onCompletion(.snapshotChunkRead(request, chunk)) }
        }
    }

    package func recordVerificationResult(_ slot: Slot, _ judgement: SnapshotVerificationResult) {
        executor.enqueue { [self] in
            // A full disk is not fatal here: the confirmation is just not recorded, as if no quorum had given it.
            let isOpen: Result<Void, StorageError>? = state.performCatchingFullOrBusy { (state) throws(StorageError) in
                switch judgement {
                case .confirmedByQuorum: try state.folder.markConfirmedByQuorum(at: slot)
                case .disputedWithoutQuorum, .contradictedByQuorum: try state.folder.delete(slot)
                case .damageSuspected: try verifySnapshotRows(at: slot, &state)
                }
            }
            if isOpen != nil, judgement == .contradictedByQuorum {
                table.failAsDamaged("differs from what a quorum has at slot \(slot): a snapshot of it has other rows")
            }
        }
    }

    /// Closes the store once the tasks already on its executor have run, and releases its reservations of disk space.
    package func close() {
        state.beginClosing()
        executor.enqueue { [self] in
            _ = state.perform { (state) throws(StorageError) in
                snapshotSpace.setDeletableSnapshots([], in: state.folder.path)
                snapshotSpace.releaseReservedSpace(state.folder.snapshotBeingInstalledPath)
                snapshotSpace.releaseReservedSpace(state.folder.snapshotInProgressPath)
            }
            state.close()
        }
    }

    private func offerNewestIntactSnapshot(atLeast: Slot, _ state: inout SnapshotStoreState) throws(StorageError) -> SnapshotDescriptor? {
        while let offer = state.folder.newestConfirmedByQuorum(atLeast: atLeast) {
            if try offerIfIntactElseDelete(offer, &state) { return offer }
        }
        return nil
    }

    /// Verifies an existing snapshot before it is offered again to a peer or a backup. If it is damaged, deletes it and returns false.
    private func offerIfIntactElseDelete(_ offer: SnapshotDescriptor, _ state: inout SnapshotStoreState) throws(StorageError) -> Bool {
        let slot = offer.slot
        let isOffered: Bool? = try withSnapshotFile(offer, &state) { (state) throws(StorageError) in
            guard try state.folder.verifyOrDelete(offer) else { return nil }
            // Also check the contents of a snapshot that an earlier process made. An older release could have copied damaged pages from its
            // table, which the file's hash does not reveal.
            let isInherited = state.folder[slot].transferStage == .unused && state.folder[slot].isCoveredByTable
            if isInherited, try findDamage(in: state.folder.filePath(slot), isFileHashVerified: true) != nil { return nil }
            state.folder[slot].transferStage = .offered
            return true
        }
        return isOffered != nil
    }

    /// Runs `body`, which reads a snapshot's file, and returns its result. `body` returns nil to report damage. In that case, or if the
    /// file is gone, this deletes the snapshot and returns nil.
    private func withSnapshotFile<Value>(
        _ offer: SnapshotDescriptor, _ state: inout SnapshotStoreState, _ body: (inout SnapshotStoreState) throws(StorageError) -> Value?
    ) throws(StorageError) -> Value? {
        defer { publishDeletableSnapshots(&state) }
        do throws(StorageError) {
            if state.folder.snapshotFileExists(offer.slot) {
                if let value = try body(&state) { return value }
                handlers.onOperatorNotice(
                    "\(state.folder.filePath(offer.slot)) is not what was written, and is gone: a new snapshot will be made when needed")
            }
        } catch {
            if state.folder.snapshotFileExists(offer.slot) {
                // The error is fatal to the process. Delete the snapshot, so that it does not fail again after the restart, unless it has
                // writes that the table lacks.
                if state.folder[offer.slot].isCoveredByTable { try? state.folder.delete(offer.slot) }
                throw error
            }
        }
        try state.folder.delete(offer.slot)
        return nil
    }

    /// Verifies all rows of a snapshot that a backup has reported as damaged, and deletes the snapshot if that is confirmed. If the file
    /// matches its hash but has damaged rows, they came from the table, so the table is checked too. Page checksums miss such damage if bad
    /// memory or a bug changed a page before its checksum was computed.
    private func verifySnapshotRows(at slot: Slot, _ state: inout SnapshotStoreState) throws(StorageError) {
        guard let offer = state.folder.snapshot(at: slot) else { return }
        _ = try withSnapshotFile(offer, &state) { (state) throws(StorageError) -> Bool? in
            guard try state.folder.verifyOrDelete(offer) else { return nil }
            guard let damage = try findDamage(in: state.folder.filePath(slot)) else { return true }
            table.damageReporter.reportSuspectedDamage("its copy is damaged: \(damage)")
            return nil
        }
    }

    private func findDamage(in path: String, isFileHashVerified hasMakersHash: Bool = false) throws(StorageError) -> StorageError? {
        do throws(StorageError) {
            _ = try VerifiedSnapshotMetadata(path: path, vfs: environment.vfs, isFileHashVerified: hasMakersHash)
            return nil
        } catch {
            guard error.kind == .damaged else { throw error }
            return error
        }
    }

    // MARK: Making a snapshot

    /// Starts copying the table if a request waits for a snapshot, and none is being made or installed. Requests that arrive during the
    /// copy are answered with the same snapshot.
    func makeSnapshotIfRequested() {
        executor.assertCallerIsOnExecutor()
        let path: String?? = state.perform { (state) throws(StorageError) in
            guard !state.isMakingSnapshot, !state.minimumSlotsOfWaitingRequests.isEmpty, !state.isInstalling else { return nil }
            state.isMakingSnapshot = true
            try state.folder.deleteUnfinishedSnapshot()
            return state.folder.snapshotInProgressPath
        }
        guard let path, let path else { return }
        table.makeSnapshot(at: path) { [self] result in
            switch result {
            case .failure(let error): executor.enqueue { [self] in abandonSnapshot(error) }
            case .success(let copy):
                ledger.perform(
                    { (file) throws(StorageError) in try file.configurationHistory(upTo: copy.state.appliedUpTo) },
                    then: { [self] group in executor.enqueue { [self] in finishSnapshot(copy, group) } })
            }
        }
    }

    private func finishSnapshot(_ copy: FinishedTableCopy, _ group: ConfigurationHistory) {
        executor.assertCallerIsOnExecutor()
        let outcome = state.performCatchingFullOrBusy { (state) throws(StorageError) -> Result<SnapshotDescriptor, SnapshotFailure> in
            do throws(StorageError) {
                return try saveAsSnapshot(copy, group, &state)
            } catch {
                guard error.kind == .damaged else { throw error }
                if copy.checksums.mismatch == nil { table.damageReporter.reportSuspectedDamage("its copy is damaged: \(error)") }
                return .failure(.other(error))
            }
        }
        switch outcome?.mapError(SnapshotFailure.other).flatMap({ $0 }) {
        case nil: return
        case .failure(let failure): abandonSnapshot(failure)
        case .success(let offer): answerSnapshotRequests(offer)
        }
    }

    private func saveAsSnapshot(
        _ copy: FinishedTableCopy, _ group: ConfigurationHistory, _ state: inout SnapshotStoreState
    ) throws(StorageError) -> Result<SnapshotDescriptor, SnapshotFailure> {
        let tableState = copy.state
        let path = state.folder.snapshotInProgressPath
        // If a snapshot at this slot exists already, keep it and discard the new copy, since a peer may be downloading the existing file.
        if let offer = state.folder.snapshot(at: tableState.appliedUpTo), try offerIfIntactElseDelete(offer, &state) {
            try state.folder.deleteUnfinishedSnapshot()
            return .success(offer)
        }
        try SnapshotFile.makeSelfContained(path, group, vfs: environment.vfs, checksums: copy.checksums)
        if (group.settings.last?.settings.level ?? .v1) < .v8 {
            try SnapshotFile.revertToVersion24(path, vfs: environment.vfs, checksums: copy.checksums)
        }
        let size = try environment.fileSystem.byteCount(of: path) ?? 0
        guard size == copy.checksums.pageCount * DatabaseKind.pageBytes else {
            return .failure(.other(.damaged(path, "it is not what was written")))
        }
        var shortage: DiskShortage?
        let hash: UInt64 = try SnapshotHash.ofFile(path, byteCount: size, environment.fileSystem, checksums: copy.checksums) {
            handlers.onCompletion(.snapshotMakingProgressed)
            shortage = snapshotSpace.reserveSpace(path, byteCount: size, written: size)
            return shortage == nil
        }
        if let shortage { return .failure(.lacksSpace(shortage)) }
        try environment.fileSystem.sync(path)
        let offer: SnapshotDescriptor = try state.folder.addFinishedSnapshot(
            tableState, byteCount: size, hash: hash, countMax: environment.limits.snapshotsKeptMax)
        state.folder[offer.slot].transferStage = .offered
        publishDeletableSnapshots(&state)
        return .success(offer)
    }

    private func abandonSnapshot(_ failure: SnapshotFailure) {
        executor.assertCallerIsOnExecutor()
        _ = state.perform { (state) throws(StorageError) in try state.folder.deleteUnfinishedSnapshot() }
        switch failure {
        case .lacksSpace(let shortage): handlers.onCompletion(.noDiskSpaceForSnapshot(shortage))
        case .other(let error):
            handlers.onOperatorNotice("no snapshot could be made: \(error)")
            if error.kind == .full { snapshotSpace.deleteSnapshotsNotInTransfer() }
        }
        answerSnapshotRequests(nil)
    }

    private func answerSnapshotRequests(_ offer: SnapshotDescriptor?) {
        let waiting = state.perform { (state) throws(StorageError) in
            defer { state.minimumSlotsOfWaitingRequests = [] }
            state.isMakingSnapshot = false
            snapshotSpace.releaseReservedSpace(state.folder.snapshotInProgressPath)
            return state.minimumSlotsOfWaitingRequests
        }
        // Answer nil to each request that needs a later slot than this snapshot has.
        for atLeast in waiting ?? [] { handlers.onCompletion(.snapshotReadyToSend(offer.flatMap { $0.slot >= atLeast ? $0 : nil })) }
    }
}

/// The mutable state of a `SnapshotStore`: its files, and the copy, transfer or installation in progress.
struct SnapshotStoreState: Sendable {
    var folder: SnapshotFolder
    var receiver: SnapshotReceiver
    /// Received chunks that are not written to the disk yet, in order. The sender limits how many there are.
    var pendingChunks: [SnapshotChunk] = []
    var isMakingSnapshot = false
    var isInstalling = false
    /// For each request that waits for a snapshot, the lowest snapshot slot that it accepts.
    var minimumSlotsOfWaitingRequests: [Slot] = []
    var isRetentionCheckScheduled: Bool = false
    var isTimeoutCheckScheduled: Bool = false
    /// How many periodic checks of the incoming transfer have run since its last chunk was stored.
    var timeoutChecksSinceLastChunk: Int = 0

    var hasSnapshotFiles: Bool { !folder.snapshots.isEmpty || receiver.incoming != nil }
}
