import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Decides which of the kept snapshots may be deleted, and deletes those that nobody can use any more.
extension SnapshotStore {
    /// Deletes the snapshots that can no longer be used, judging by how far the table has applied and the log is compacted. This check
    /// repeats periodically for as long as any snapshot exists.
    func runRetentionCheck() {
        ledger.perform(
            { (file) throws(StorageError) in (file.acceptor.bootstrapStage == .bootstrapped, file.acceptor.compactedUpTo) },
            then: { [self] isMember, compactedUpTo in
                table.getLastAppliedSlot { [self] applied in
                    // If this replica is not a member of its group, its table may have another history than its snapshots. Treat that table
                    // as empty, so that it does not make a snapshot look redundant.
                    executor.enqueue { [self] in
                        applyRetentionRules(tableAppliedUpTo: isMember ? applied : .none, compactedUpTo: compactedUpTo)
                    }
                }
            })
    }

    private func applyRetentionRules(tableAppliedUpTo coveredUpTo: Slot, compactedUpTo: Slot) {
        executor.assertCallerIsOnExecutor()
        _ = state.perform { (state) throws(StorageError) in
            state.isRetentionCheckScheduled = false
            try state.folder.deleteObsoleteSnapshots(tableAppliedUpTo: coveredUpTo, compactedUpTo: compactedUpTo)
            if let incoming = state.receiver.incoming, incoming.isComplete, incoming.offer.slot <= coveredUpTo {
                try discardIncomingSnapshot(&state)
            }
            publishDeletableSnapshots(&state)
        }
    }

    /// Registers the snapshots that any store of this node may delete when disk space is short, and schedules the next retention check.
    func publishDeletableSnapshots(_ state: inout SnapshotStoreState) {
        snapshotSpace.setDeletableSnapshots(state.folder.deletableSnapshots(onNotice: handlers.onOperatorNotice), in: state.folder.path)
        guard state.hasSnapshotFiles, !exchange(&state.isRetentionCheckScheduled, with: true) else { return }
        executor.enqueue(after: SnapshotRetentionState.retentionCheckInterval) { [weak self] in self?.runRetentionCheck() }
    }
}
