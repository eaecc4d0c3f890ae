import DecreePaxos
import DecreeReplica
import DecreeSQLite
package import DecreeShardState

/// Stores the chunks of a peer's snapshot. A transfer begins once the whole snapshot fits on the disk, and is abandoned if clients' writes
/// need the space.
extension SnapshotStore {
    /// A transfer is abandoned after this many periodic checks without a new chunk, which is five minutes. Starting over can help, since
    /// the sender may be gone, or may have a smaller snapshot by then.
    private static let idleChecksBeforeTransferTimeout: Int = 600

    package func store(_ chunk: SnapshotChunk) {
        executor.enqueue { [self] in
            _ = state.perform { (state) throws(StorageError) in
                state.pendingChunks.removeAll { $0.slot != chunk.slot || $0.hash != chunk.hash }
                state.pendingChunks.append(chunk)
            }
            storePendingChunks()
            scheduleTransferTimeoutCheck()
        }
    }

    package func noPeerHasSnapshot() {
        executor.enqueue { [self] in
            let former = state.perform { (_) throws(StorageError) in
                try TableFiles(replicaDirectory, environment.fileSystem).repairableGeneration()
            }
            if case _?? = former { handlers.onCompletion(.fileDamaged("no peer has a snapshot that replaces the damaged table")) }
        }
    }

    /// Schedules the next periodic check of an unfinished download, unless one is scheduled. The check retries the chunks that did not fit
    /// on the disk, and renews the reservation of disk space even if no chunks arrive.
    func scheduleTransferTimeoutCheck() {
        let isDue: Bool? = state.perform { (state) throws(StorageError) in
            (!state.pendingChunks.isEmpty || state.receiver.incoming?.isComplete == false)
                && !exchange(&state.isTimeoutCheckScheduled, with: true)
        }
        guard isDue == true else { return }
        executor.enqueue(after: Self.fullDiskRetryInterval) { [weak self] in
            guard let self else { return }
            if let event = state.perform(abandonTransferIfStuck), let event { handlers.onCompletion(event) }
            storePendingChunks()
            scheduleTransferTimeoutCheck()
        }
    }

    private func abandonTransferIfStuck(_ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        state.isTimeoutCheckScheduled = false
        state.timeoutChecksSinceLastChunk += 1
        let partial = state.receiver.incoming.flatMap { $0.isComplete ? nil : $0 }
        guard let slot = partial?.offer.slot ?? state.pendingChunks.first.map({ Slot($0.slot) }) else { return nil }
        guard state.timeoutChecksSinceLastChunk < Self.idleChecksBeforeTransferTimeout else {
            return try abandonTransfer(slot, "its transfer has not moved for five minutes", &state)
        }
        guard let partial, let shortage = claimDiskSpace(partial.offer.byteCount, state) else { return nil }
        return try abandonTransfer(slot, "the disk needs \(shortage)", &state)
    }

    private func storePendingChunks() {
        executor.assertCallerIsOnExecutor()
        while let event = state.perform(storeOldestPendingChunk), let event {
            handlers.onCompletion(event)
            guard case .snapshotBytesStored = event else { return }
        }
    }

    private func storeOldestPendingChunk(_ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent? {
        guard let chunk = state.pendingChunks.first else { return nil }
        let offer = SnapshotDescriptor(slot: Slot(chunk.slot), byteCount: chunk.byteCount, fileHash: chunk.hash)
        if let incoming = state.receiver.incoming, incoming.offer != offer { try discardIncomingSnapshot(&state) }
        var shortage = claimDiskSpace(offer.byteCount, state)
        if shortage != nil {
            // Free space by deleting older table files. They were kept in case they were the only copy of the data, but a peer is now
            // sending one.
            try TableFiles(replicaDirectory, environment.fileSystem).deleteGenerations { $0 < tableStateAtOpen.fileGeneration }
            shortage = claimDiskSpace(offer.byteCount, state)
        }
        if let shortage {
            guard state.receiver.incoming != nil else { return .noDiskSpaceForSnapshot(shortage) }
            return try abandonTransfer(offer.slot, "the disk needs \(shortage)", &state)
        }
        do throws(StorageError) {
            let upTo = try state.receiver.store(chunk)
            state.pendingChunks.removeFirst()
            state.timeoutChecksSinceLastChunk = 0
            if upTo == offer.byteCount {
                snapshotSpace.releaseReservedSpace(state.folder.snapshotBeingInstalledPath)
            } else {
                _ = claimDiskSpace(offer.byteCount, state)
            }
            return .snapshotBytesStored(slot: offer.slot, upTo: upTo)
        } catch {
            guard error.kind == .full else { throw error }
            snapshotSpace.deleteSnapshotsNotInTransfer()
            guard chunk.offset == 0 || state.receiver.incoming != nil else {
                return try abandonTransfer(offer.slot, "the disk is full", &state)
            }
            return .noDiskSpaceForSnapshot(DiskShortage(missingBytes: offer.byteCount - (state.receiver.incoming?.storedBytes ?? 0)))
        }
    }

    /// Reserves disk space for the incoming snapshot. Returns nil on success, and otherwise how much space is missing. A witness reserves
    /// nothing: its snapshot is only a few bytes, and installing it frees space by truncating the log.
    private func claimDiskSpace(_ byteCount: UInt64, _ state: SnapshotStoreState) -> DiskShortage? {
        guard !tableStateAtOpen.incarnation.isWitness, state.receiver.incoming?.isComplete != true else { return nil }
        return snapshotSpace.reserveSpace(
            state.folder.snapshotBeingInstalledPath, byteCount: byteCount, written: state.receiver.incoming?.storedBytes ?? 0)
    }

    private func abandonTransfer(_ slot: Slot, _ reason: String, _ state: inout SnapshotStoreState) throws(StorageError) -> StorageEvent {
        state.pendingChunks = []
        try discardIncomingSnapshot(&state)
        return .snapshotRefused(slot: slot, reason)
    }

    func discardIncomingSnapshot(_ state: inout SnapshotStoreState) throws(StorageError) {
        try state.receiver.discardTransfer()
        state.timeoutChecksSinceLastChunk = 0
        snapshotSpace.releaseReservedSpace(state.folder.snapshotBeingInstalledPath)
    }
}
