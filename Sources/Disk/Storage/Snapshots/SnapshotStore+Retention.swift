import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Decides which of the kept snapshots may be deleted, and deletes those that nobody can use any more.
extension SnapshotStore {
    /// Compares the snapshots' slots with those of the table and the log, and deletes the useless snapshots. This review repeats
    /// periodically for as long as any snapshot exists.
    func review() {
        ledger.perform(
            { (file) throws(StorageError) in (file.acceptor.stage == .bootstrapped, file.acceptor.compactedUpTo) },
            then: { [self] isMember, compactedUpTo in
                table.findAppliedSlot { [self] applied in
                    // A non-member's table may have another history than the snapshots beside it, so it covers none of them.
                    executor.enqueue { [self] in review(coveredUpTo: isMember ? applied : .none, compactedUpTo: compactedUpTo) }
                }
            })
    }

    private func review(coveredUpTo: Slot, compactedUpTo: Slot) {
        executor.assertOwnedByCaller()
        _ = state.perform { (state) throws(StorageError) in
            state.isReviewPlanned = false
            try state.folder.review(coveredUpTo: coveredUpTo, compactedUpTo: compactedUpTo)
            if let incoming = state.receiver.incoming, incoming.isWhole, incoming.offer.slot <= coveredUpTo { try dropIncoming(&state) }
            publish(&state)
        }
    }

    /// Tells the node's other stores which snapshots they may delete when disk space is short, and schedules the next review.
    func publish(_ state: inout SnapshotStoreState) {
        space.setExpendable(state.folder.expendable(noticed: handlers.noticed), in: state.folder.path)
        guard state.hasFiles, !exchange(&state.isReviewPlanned, with: true) else { return }
        executor.enqueue(after: SnapshotUse.reviewInterval) { [weak self] in self?.review() }
    }
}
