import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Decides which of the kept snapshots may be deleted, and deletes those that nobody can use any more.
extension SnapshotStore {
    /// Compares the snapshots' slots with those of the table and the log, and deletes the useless snapshots. This review repeats
    /// periodically for as long as any snapshot exists.
    func reviewRetention() {
        ledger.perform(
            { (file) throws(StorageError) in (file.acceptor.stage == .bootstrapped, file.acceptor.compactedUpTo) },
            then: { [self] isMember, compactedUpTo in
                table.findAppliedSlot { [self] applied in
                    // A non-member's table may have another history than the snapshots beside it, so it covers none of them.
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

    /// Tells the node's other stores which snapshots they may delete when disk space is short, and schedules the next review.
    func publishExpendableSnapshots(_ state: inout SnapshotStoreState) {
        snapshotSpace.setDeletable(state.folder.expendableSnapshots(noticed: handlers.onNotice), in: state.folder.path)
        guard state.hasFiles, !exchange(&state.isReviewScheduled, with: true) else { return }
        executor.enqueue(after: SnapshotUsage.reviewInterval) { [weak self] in self?.reviewRetention() }
    }
}
