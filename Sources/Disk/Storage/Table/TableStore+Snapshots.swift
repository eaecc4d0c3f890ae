import DecreeReplica
import DecreePaxos
import DecreeSQLite

/// The table's side of making and installing snapshots.
extension TableStore {
    /// Copies the table, with everything applied by now, to `path`, which must not exist yet. It copies in steps, with other work between
    /// them. A failure ends only the copy: the table stays in use.
    func makeSnapshot(at path: String, then: @escaping @Sendable (Result<FinishedTableCopy, SnapshotFailure>) -> Void) {
        writer.executor.enqueue { [self] in copySnapshotStep(.first, to: path, then) }
    }

    /// Copies the next pages of a snapshot, and schedules the next step. The newest changes are written to the file before the last step.
    /// Otherwise the snapshot could be seconds old, and peers could not verify it, since they keep hashes only for recent slots.
    private func copySnapshotStep(
        _ step: SnapshotCopier.CopyStep, to path: String, _ then: @escaping @Sendable (Result<FinishedTableCopy, SnapshotFailure>) -> Void
    ) {
        switch writer.copySnapshotStep(step, to: path) {
        case nil: return
        case .hasMorePages(let isBehind):
            handlers.onCompletion(.snapshotMakingProgressed)
            if isBehind { return copySnapshotStep(.next, to: path, then) }
            writer.executor.enqueue { [self] in copySnapshotStep(.next, to: path, then) }
        case .needsBatchWriteBeforeLastStep: writeBatchToCompleteSnapshot { [self] in copySnapshotStep(.last(atLeast: $0), to: path, then) }
        case .awaitsStalledBatchWrite:
            writer.executor.enqueue(after: TableWriter.stalledWriteRetryInterval) { [self] in copySnapshotStep(step, to: path, then) }
        case .ended(let result): then(result)
        }
    }

    func getLastAppliedSlot(then: @escaping @Sendable (Slot) -> Void) {
        executor.enqueue { [self] in
            if let slot = table.perform({ (table) throws(StorageError) in table.appliedUpTo }) { then(slot) }
        }
    }

    /// Declares the table damaged, so that it is rebuilt. This is for a table whose hash differs from that of a quorum.
    func failAsDamaged(_ reason: String) {
        executor.enqueue { [self] in
            _ = table.perform { (table) throws(StorageError) -> Void in throw StorageError(.damaged, "\(table.path) \(reason)") }
        }
    }

    /// Pauses the table until `switchToSnapshotFile`, if it has not applied the snapshot's `slot` yet. Entries and reads that arrive
    /// meanwhile are queued.
    func pauseIfBehindSnapshot(at slot: Slot, then: @escaping @Sendable (_ isBehind: Bool) -> Void) {
        executor.enqueue { [self] in
            let isBehind = table.perform { (table) throws(StorageError) in
                table.isPausedForSnapshotInstall = table.appliedUpTo < slot
                return table.isPausedForSnapshotInstall
            }
            if let isBehind { then(isBehind) }
        }
    }

    /// Replaces the table with the snapshot file at `path`, which the ledger already records as the current table, and closes the old file.
    /// It retries while a file lock or a full disk blocks it.
    ///
    /// The table is paused, so it makes no more batches. If the writer still has a batch that waits for a lock or for disk space, that
    /// batch is dropped with the old file.
    func switchToSnapshotFile(to path: String, checksums: PageChecksums, _ expected: TableState, then: @escaping @Sendable () -> Void) {
        damageReporter.setCurrentTableFile(path, checksums)
        writer.switchToSnapshotFile(to: path, checksums: checksums, expected) { [self] state, machine in
            executor.enqueue { [self] in
                let isOpen: Void? = table.perform { (table) throws(StorageError) in
                    var next = AppliedTable(
                        path: path, checksums: checksums, state, machine, environment: environment,
                        slotsPerTableHash: table.slotsPerTableHash)
                    next.inheritPendingWork(from: &table)
                    table = next
                }
                guard isOpen != nil else { return }
                then()
                drainBacklog()
            }
        }
    }

    /// Applies log entries without reporting their outcomes. Then it passes the slot and the stamp that the table has reached to `then`.
    func replay(_ entries: [SlottedEntry], then: @escaping @Sendable (_ slot: Slot, _ stamp: Stamp) -> Void) {
        executor.enqueue { [self] in
            let isDone = TableRequest.runCallback { [self] in
                let point = table.perform { (table) throws(StorageError) in (table.appliedUpTo, table.appliedStamp) }
                if let point { then(point.0, point.1) }
            }
            performOrQueue(.replay(entries))
            performOrQueue(isDone)
        }
    }
}
