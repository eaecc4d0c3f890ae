import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Decides which of the kept snapshots may be deleted, and deletes those that nobody can use any more.
extension SnapshotStore {
    /// Compares the snapshots with the table and the log, now and for as long as there are any.
    func review() {
        ledger.perform(
            { (file) throws(StorageError) in (file.acceptor.stage == .bootstrapped, file.acceptor.compactedUpTo) },
            then: { [self] isMember, compactedUpTo in
                table.findAppliedSlot { [self] applied in
                    // The table of a replica that is no member may have another history than the snapshots beside it.
                    executor.enqueue { [self] in review(coveredUpTo: isMember ? applied : .none, compactedUpTo: compactedUpTo) }
                }
            })
    }

    private func review(coveredUpTo: Slot, compactedUpTo: Slot) {
        _ = desk.perform { (desk) throws(StorageError) in
            desk.isReviewPlanned = false
            try desk.folder.review(coveredUpTo: coveredUpTo, compactedUpTo: compactedUpTo)
            if let incoming = desk.receiver.incoming, incoming.isWhole, incoming.offer.slot <= coveredUpTo { try dropIncoming(&desk) }
            publish(&desk)
        }
    }

    /// Tells the node's other stores which snapshots they may delete, and plans the next review.
    func publish(_ desk: inout SnapshotStoreState) {
        space.setExpendable(desk.folder.expendable(noticed: handlers.noticed), in: desk.folder.path)
        guard desk.hasFiles, !exchange(&desk.isReviewPlanned, with: true) else { return }
        executor.enqueue(after: SnapshotUse.reviewInterval) { [weak self] in self?.review() }
    }
}
