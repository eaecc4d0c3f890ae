import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Decides which of the kept snapshots may be deleted, and deletes those that nobody can use any more.
extension SnapshotStore {
    /// Deletes the snapshots that can no longer be used, judging by how far the table has applied and the log is compacted. This check
    /// repeats periodically for as long as any snapshot exists.
    func reviewRetention() {
        ledger.perform(
            { (file) throws(StorageError) in (file.acceptor.stage == .bootstrapped, file.acceptor.compactedUpTo) },
            then: { [self] isMember, compactedUpTo in
                table.findAppliedSlot { [self] applied in
                    // A replica that is not a member may have a table whose history differs from its snapshots'. So treat that table as
                    // having applied nothing, so that it does not make a snapshot look redundant.
                    executor.enqueue { [self] in reviewRetention(coveredUpTo: isMember ? applied : .none, compactedUpTo: compactedUpTo) }
                }
            })
    }

    private func reviewRetention(coveredUpTo: Slot, compactedUpTo: Slot) {
        executor.assertOwnedByCaller()
        _ = state.perform { (state) throws(StorageError) in
            state.isReviewScheduled = false
            try state.folder.deleteUselessSnapshots(coveredUpTo: coveredUpTo, compactedUpTo: compactedUpTo)
            if let incoming = state.receiver.incoming, incoming.isComplete, incoming.offer.slot <= coveredUpTo {
                try discardIncomingSnapshot(&state)
            }
            publishExpendableSnapshots(&state)
        }
    }

    /// Registers the snapshots that any store of this node may delete when disk space is short, and schedules the next retention check.
    func publishExpendableSnapshots(_ state: inout SnapshotStoreState) {
        snapshotSpace.setDeletable(state.folder.expendableSnapshots(noticed: handlers.onNotice), in: state.folder.path)
        guard state.hasFiles, !exchange(&state.isReviewScheduled, with: true) else { return }
        executor.enqueue(after: SnapshotUsage.reviewInterval) { [weak self] in self?.reviewRetention() }
    }
}
