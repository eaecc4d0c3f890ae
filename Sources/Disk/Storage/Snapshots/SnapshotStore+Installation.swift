package import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Replaces the table with a snapshot received from a peer, in four steps. First the snapshot is verified. Then it gets this replica's
/// identity and the file name of the next table generation. The ledger records that generation in one synced transaction. Only then does
/// the new table replace the old one.
///
/// A crash before that transaction leaves the old table, and a file that the next start deletes. A crash after it leaves the new table.
extension SnapshotStore {
    package func install(slot: Slot, replayThrough: Slot) {
        executor.enqueue { [self] in
            let received: Result<Installation, StorageError>? = state.perform { (state) throws(StorageError) in
                do throws(StorageError) {
                    let (contents, checksums) = try verifyReceivedSnapshot(slot, &state)
                    state.isInstalling = true
                    return .success(Installation(slot: slot, replayThrough: replayThrough, metadata: contents, pageChecksums: checksums))
                } catch {
                    guard error.kind != .inputOutput else { throw error }
                    return .failure(error)
                }
            }
            switch received {
            case nil: return
            case .failure(let error): refuseSnapshot(slot, error.description)
            case .success(let installation): pauseTableAndInstall(installation)
            }
        }
    }

    private struct Installation: Sendable {
        let slot: Slot
        let replayThrough: Slot
        let metadata: VerifiedSnapshotMetadata
        /// The file's page checksums, computed in the same pass that checked the file against the hash sent by the peer.
        let pageChecksums: PageChecksums
    }

    /// Checks that the received file matches the peer's hash, and belongs to this shard and slot. It moves the file to
    /// `snapshotBeingInstalledPath`, which the next start cleans up if the node crashes.
    private func verifyReceivedSnapshot(_ slot: Slot, _ state: inout SnapshotStoreState) throws(StorageError) -> (
        VerifiedSnapshotMetadata, PageChecksums
    ) {
        let path = state.folder.snapshotBeingInstalledPath
        guard let incoming = state.receiver.incoming, incoming.offer.slot == slot, incoming.isComplete else {
            throw StorageError(.other, "the snapshot at slot \(slot) is incomplete")
        }
        let offer = incoming.offer
        var checksums = PageChecksums(PageChecksumMap(unknownBytes: offer.byteCount))
        guard
            try SnapshotHash.ofFile(
                state.receiver.partialFilePath(slot), byteCount: offer.byteCount, environment.fileSystem, checksums: checksums)
                == offer.fileHash
        else { throw StorageError(.damaged, "the snapshot at slot \(slot) is not what the peer sent: its hash is another") }
        try state.receiver.moveReceivedFile(of: slot, to: path)
        let contents: VerifiedSnapshotMetadata
        if tableStateAtOpen.incarnation.isWitness {
            contents = try VerifiedSnapshotMetadata(replacingLogStartAt: path, of: tableStateAtOpen, environment)
            checksums = try PageChecksumLoader(tablePath: path, environment: environment).computeFromFile()
        } else {
            contents = try VerifiedSnapshotMetadata(path: path, vfs: environment.vfs, checksums: checksums, isFileHashVerified: true)
        }
        let found = contents.tableState.owner
        let expectedOwner = tableStateAtOpen.owner
        guard found.cluster == expectedOwner.cluster, found.shard == expectedOwner.shard, found.shardName == expectedOwner.shardName else {
            throw StorageError(.foreign, "the snapshot at slot \(slot) is that of shard \(found.shardName) of cluster \(found.cluster)")
        }
        guard contents.tableState.appliedUpTo == slot else {
            throw StorageError(.damaged, "the snapshot stands at slot \(contents.tableState.appliedUpTo), not at \(slot)")
        }
        return (contents, checksums)
    }

    private func refuseSnapshot(_ slot: Slot, _ reason: String) {
        executor.assertCallerIsOnExecutor()
        let isOpen: Void? = state.perform { (state) throws(StorageError) in
            try discardIncomingSnapshot(&state)
            try state.folder.deleteUnfinishedInstallation()
            state.isInstalling = false
        }
        guard isOpen != nil else { return }
        handlers.onCompletion(.snapshotRefused(slot: slot, reason))
        makeSnapshotIfRequested()
    }

    private func pauseTableAndInstall(_ installation: Installation) {
        table.pauseIfBehindSnapshot(at: installation.slot) { [self] isBehind in
            executor.enqueue { [self] in
                if isBehind {
                    convertSnapshotToNextTable(installation)
                } else {
                    refuseSnapshot(installation.slot, "the table has come further than slot \(installation.slot) by itself")
                }
            }
        }
    }

    private func convertSnapshotToNextTable(_ installation: Installation) {
        executor.assertCallerIsOnExecutor()
        var copy = tableStateAtOpen
        copy.isUnverifiedCopyFromPeer = true
        let adopted = state.performCatchingFullOrBusy { [copy] (state) throws(StorageError) -> (TableState, PageChecksums)? in
            do throws(StorageError) {
                return try TableFiles(replicaDirectory, environment.fileSystem).convertSnapshotToNextTable(
                    state.folder.snapshotBeingInstalledPath, checksums: installation.pageChecksums, as: copy, environment)
            } catch {
                guard error.kind == .damaged else { throw error }
                // Report damage, so that the replica is reopened. Otherwise the table, which was paused for the installation, would stay
                // paused.
                table.damageReporter.reportSuspectedDamage("the snapshot that was to replace it is damaged: \(error)")
                return nil
            }
        }
        switch adopted {
        case nil, .success(nil): return
        case .failure: executor.enqueue(after: Self.fullDiskRetryInterval) { [self] in convertSnapshotToNextTable(installation) }
        case .success(let (tableState, checksums)?): commitAndSwitchTable(installation, to: tableState, checksums)
        }
    }

    private func commitAndSwitchTable(_ installation: Installation, to tableState: TableState, _ checksums: PageChecksums) {
        executor.assertCallerIsOnExecutor()
        let contents = installation.metadata
        let adoption = SnapshotInstallRecord(
            slot: installation.slot, lastEntryStamp: contents.tableState.lastAppliedStamp,
            configurationHistory: contents.configurationHistory,
            tableGeneration: tableState.fileGeneration,
            isFromPeer: true)
        ledger.perform(
            { (file) throws(StorageError) in
                try file.attemptWrite { (file) throws(StorageError) in try file.recordSnapshotInstall(adoption) }
            },
            then: { [self] stallCause in
                if stallCause == nil {
                    let path = ReplicaDirectory.tablePath(replicaDirectory, generation: tableState.fileGeneration)
                    table.switchToSnapshotFile(to: path, checksums: checksums, tableState) { [self] in
                        executor.enqueue { [self] in deleteTableFiles(olderThan: tableState) }
                        replayLog(installation, from: installation.slot)
                    }
                } else {
                    executor.enqueue(after: Self.fullDiskRetryInterval) { [self] in
                        commitAndSwitchTable(installation, to: tableState, checksums)
                    }
                }
            })
    }

    private func deleteTableFiles(olderThan tableState: TableState) {
        executor.assertCallerIsOnExecutor()
        _ = state.perform { (state) throws(StorageError) in
            TableFiles(replicaDirectory, environment.fileSystem).pointTableSymlink(
                to: tableState.fileGeneration, onFailure: handlers.onOperatorNotice)
            try TableFiles(replicaDirectory, environment.fileSystem).deleteGenerations { $0 < tableState.fileGeneration }
            state.isInstalling = false
        }
        makeSnapshotIfRequested()
    }

    /// The replay after an installation reads at most this many log rows at a time, so that the ledger can commit in between.
    private static let replayChunkEntriesMax = 4096

    private func replayLog(_ installation: Installation, from slot: Slot) {
        ledger.perform(
            { [limits = environment.limits] (file) throws(StorageError) in
                try file.readIntactEntries(
                    from: slot.next, through: installation.replayThrough, byteLimit: limits.logReplayChunkBytesMax,
                    countLimit: min(limits.logReplayChunkEntriesMax, Self.replayChunkEntriesMax))
            },
            then: { [self] entries in
                table.replay(entries) { [self] slot, stamp in
                    if entries.isEmpty { reportInstalled(installation, slot, stamp) } else { replayLog(installation, from: slot) }
                }
            })
    }

    private func reportInstalled(_ installation: Installation, _ appliedUpTo: Slot, _ stamp: Stamp) {
        ledger.perform(
            { (file) throws(StorageError) in
                let group = installation.metadata.configurationHistory
                return InstalledSnapshot(
                    slot: installation.slot, appliedUpTo: appliedUpTo, stamp: stamp, configurations: group.configurations,
                    settings: group.settings, membership: try file.membership())
            },
            then: { [self] installed in handlers.onCompletion(.snapshotInstalled(installed)) })
    }
}
