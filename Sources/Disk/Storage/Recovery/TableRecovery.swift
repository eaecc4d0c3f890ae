import DecreePaxos
import DecreeReplica
import DecreeSQLite

/// Brings a replica's table up to date at startup. It opens or rebuilds the table as a `TableStartupPlan` prescribes, and *rolls it
/// forward*: it applies the chosen log entries that the file lacks (docs/internals/start.md).
///
/// Unless there is damage, it reads only the end of the log and what SQLite reads to open a file, and never all rows.
struct TableRecovery: Sendable {
    var builder: TableBuilder

    private var environment: StorageEnvironment { builder.planner.environment }

    struct RecoveredTable: ~Copyable {
        let file: TableFile
        /// The in-memory changes of the replayed entries, which are not written to the table's file yet.
        let unflushedReplayChanges: AppliedTable.StateAfterReplay
        /// The last chosen entries, which the table applies only after the replica has started. Applying them is slow while the file is not
        /// cached, so postponing them lets the group elect a leader in the meantime.
        let entriesForBackgroundReplay: [SlottedEntry]
        /// If a gap in the log keeps the table from catching up, the lowest slot that a peer's snapshot must have. Otherwise nil.
        let peerSnapshotSlotMin: Slot?
    }

    /// Opens the table as `verdict` prescribes, and applies the chosen entries that it lacks, except for the last few. This reads pages
    /// that planning did not check. If one of them is damaged, it makes a new plan.
    mutating func recover(_ verdict: TableStartupPlan, _ ledger: inout LedgerFile) throws(StorageError) -> sending RecoveredTable {
        var verdict = verdict
        var (hasMetMismatch, hasMetDamage) = (false, false)
        while true {
            do throws(StorageError) { return try rollForward(verdict, &ledger) } catch {
                guard let (path, checksums) = builder.lastOpenedTable.take() else { throw error }
                if let mismatch = checksums.mismatch {
                    // Either the page or its stored checksum may be wrong. Mark the table as suspect, so that all rows are checked.
                    guard !exchange(&hasMetMismatch, with: true) else { throw error }
                    try SuspectMarker(ofTable: path, environment.fileSystem).create(mismatch)
                    verdict = try builder.replanAfterDamage(ledger)
                } else {
                    guard error.kind == .damaged, !error.isLedgerPageDamage, !exchange(&hasMetDamage, with: true) else { throw error }
                    verdict = try builder.replanAfterDamage(ledger, damage: error.description)
                }
            }
        }
    }

    private mutating func rollForward(_ verdict: TableStartupPlan, _ ledger: inout LedgerFile) throws(StorageError)
        -> sending RecoveredTable
    {
        var table = try builder.openOrRebuild(verdict, &ledger)
        var leastSlot: Slot?
        var postponed: [SlottedEntry] = []
        let chosenUpTo = ledger.acceptor.chosenUpTo
        while table.appliedTable.appliedUpTo < chosenUpTo {
            let applied = table.appliedTable.appliedUpTo
            environment.onOpeningStep(.replay(after: applied, through: chosenUpTo))
            var entries = try nextEntriesToReplay(after: applied, in: ledger, isMemoryFull: table.appliedTable.isNextBatchFull)
            guard let last = entries.last else {
                leastSlot = try snapshotSlotToBridgeLogGap(ledger, above: applied)
                break
            }
            if last.slot == chosenUpTo {
                let postponedCount = backgroundReplayEntryCount(of: entries, isMemoryFull: table.appliedTable.isNextBatchFull)
                guard postponedCount < entries.count else {
                    postponed = entries
                    break
                }
                entries.removeLast(postponedCount)
            }
            if table.appliedTable.isNextBatchFull {
                try table.replay(entries)
            } else {
                try table.replayUntilBatchIsFull(entries[...])
            }
        }
        environment.onOpeningStep(.open)
        return RecoveredTable(
            file: table.file, unflushedReplayChanges: table.appliedTable.stateAfterReplay, entriesForBackgroundReplay: postponed,
            peerSnapshotSlotMin: leastSlot)
    }

    /// Reads the next chunk of chosen entries to replay. The log's last entries are returned as one chunk, so that the caller can postpone
    /// them until the replica has started.
    ///
    /// A crash under load leaves up to two batches of changes to replay. Once the first batch has filled the memory buffer
    /// (`isMemoryFull`), all remaining entries become the last chunk, if they fit into one batch. The replica can then start without
    /// waiting for the first batch to be written.
    private func nextEntriesToReplay(after applied: Slot, in ledger: borrowing LedgerFile, isMemoryFull: Bool) throws(StorageError)
        -> [SlottedEntry]
    {
        let (limits, chosenUpTo) = (environment.limits, ledger.acceptor.chosenUpTo)
        let remaining = applied.distance(to: chosenUpTo)
        if isMemoryFull, remaining <= limits.entriesPerBatchMax {
            let batchBytes = min(limits.bytesPerBatchMax, environment.writeMemoryBudget.bytesPerReplica)
            return try ledger.readLogChunk(from: applied.next, through: chosenUpTo, byteLimit: batchBytes).entries
        }
        let early = remaining - limits.logReplayChunkEntriesMax
        return try ledger.readLogChunk(
            from: applied.next, through: early > 0 ? applied.advanced(by: early) : chosenUpTo, byteLimit: limits.logReplayChunkBytesMax,
            countLimit: limits.logReplayChunkEntriesMax
        ).entries
    }

    /// Returns how many entries at the end of `entries` may be applied in the background, after the replica has started. The limit is in
    /// commands, and one entry can hold several.
    private func backgroundReplayEntryCount(of entries: [SlottedEntry], isMemoryFull: Bool) -> Int {
        var entriesLeft = max(isMemoryFull ? environment.limits.entriesPerBatchMax : 0, environment.limits.logReplayChunkEntriesMax)
        var count = 0
        for slotted in entries.reversed() where entriesLeft > 0 {
            entriesLeft -= slotted.entry.commandCount
            count += 1
        }
        return count
    }

    /// Handles a log that lacks an intact entry right after `slot`. Returns the lowest slot at which a peer's snapshot bridges the gap.
    private func snapshotSlotToBridgeLogGap(_ ledger: borrowing LedgerFile, above slot: Slot) throws(StorageError) -> Slot {
        let damage = try ledger.newestDamagedChosenSlot(above: slot)
        let least = max(damage ?? .none, ledger.acceptor.compactedUpTo)
        let gap = slot < ledger.acceptor.compactedUpTo ? "has compacted slot" : "has no intact row at slot"
        builder.handlers.onOperatorNotice("\(ledger.path) \(gap) \(slot.next): a peer's snapshot, at slot \(least) or above, is needed")
        return least
    }
}
