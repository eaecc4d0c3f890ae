import DecreePaxos
import DecreeReplica
import DecreeSQLite
import Synchronization

/// Writes a table's batches of changes into its file, on its own executor, so that applying and reading go on meanwhile. Between batches it
/// maintains the file: it makes checkpoints, copies snapshots, gives free pages back to the file system (*shrinking*), and verifies page
/// checksums (*scrubbing*). It closes the file of an idle table until its next use.
///
/// A file lock, a reader or a full disk can *stall* a batch. Nothing was written then, and the writer waits and tries again. A batch
/// can't be divided, since it holds only the newest value of each row. So if one is too large for the disk, the writer reports that.
final class TableWriter: Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let file: GuardedFile<TableFile>
    let cacheShare: TableCacheShare?
    let snapshotSpace: SnapshotSpaceAllocator
    /// The path of the last snapshot for which disk space was reserved. It is kept outside of `file`, so that `close` can release that
    /// space even after the copying has ended or the file has failed.
    let snapshotPathWithReservedSpace = Mutex<String?>(nil)
    private let nodeDirectory: String
    private let didCloseIdleFile: @Sendable (TableState) -> Void
    /// A number from 0 to 999 that spreads the maintenance timers of different tables. If a thousand closed tables reopened at the same
    /// moment, the load would delay heartbeats until leaders lose their leases.
    private let timerJitterPermille: Int64
    private let stallReportSchedule = Mutex(StallReportSchedule())
    private let isCheckpointScheduled = Atomic(false)
    private let isShrinkingScheduled = Atomic(false)
    let usedFileBytes = Atomic(0)
    private let hadLargeBatchSinceHeapTrim = Atomic(false)
    /// The number of batches written since the idle table's file was last closed. Nil if it was never closed, or if the table counts as
    /// active again.
    private let batchesSinceReopening = Mutex<Int?>(nil)

    private static let checkpointInterval = TimeSpan.milliseconds(5000)
    /// The delay between two steps of shrinking the file, which leaves time to write batches.
    private static let shrinkStepInterval = TimeSpan.milliseconds(20)
    /// At startup, a table is closed as idle only if its write-ahead log is at most this long. A longer one shows that the table was in use
    /// when the last process ended.
    private static let idleAtStartupWALBytesMax: UInt64 = 256 << 10
    private static let largeBatchBytes = 16 << 20
    /// The page cache needed for one change at a random position: one page each for the key index, the expiry index and the rows.
    private static let cacheBytesPerRandomAccessChange = 3 * DatabaseKind.pageBytes
    /// The write rate up to which a reopened table still counts as idle, and is closed again: `batchCount` batches within `time`. Otherwise
    /// one write to each of a thousand shards would keep all their tables open.
    private static let idleWriteRateMax: (batchCount: Int, time: TimeSpan) = (3, .milliseconds(1000))
    private static let startupMaintenanceDelay = TimeSpan.milliseconds(40_000)
    /// How long a batch must stall on a full disk before it is reported as too large. The disk may be full only briefly, and the report
    /// reopens the replica, which costs an election.
    private static let oversizedBatchWaitMilliseconds = 2000
    static let stalledWriteRetryInterval = TimeSpan.milliseconds(Int64(Database.busyTimeoutMilliseconds))

    init(
        _ file: consuming sending TableFile, nodeDirectory: String, environment: StorageEnvironment, executor: any StorageExecutor,
        handlers: StorageHandlers, failed: @escaping @Sendable (StorageError) -> Void,
        didCloseIdleFile: @escaping @Sendable (TableState) -> Void
    ) {
        self.didCloseIdleFile = didCloseIdleFile
        self.executor = executor
        self.handlers = handlers
        self.environment = environment
        cacheShare = environment.cacheBudget.map(TableCacheShare.init)
        self.nodeDirectory = nodeDirectory
        snapshotSpace = SnapshotSpaceAllocator(nodeDirectory: nodeDirectory, environment)
        timerJitterPermille = Int64((file.state.incarnation.rawValue ^ UInt64(file.state.owner.shard.rawValue)) % 1000)
        let logPath = file.path + "-wal"
        self.file = GuardedFile(file, onFailure: failed)
        // At startup, close an idle table immediately, and postpone shrinking and checking its file. The next replica that opens can then
        // reuse the memory, and maintenance takes no CPU time from elections.
        if environment.limits.closesTableFileAfterStartup,
            (try? environment.fileSystem.byteCount(of: logPath)) ?? 0 <= Self.idleAtStartupWALBytesMax,
            closeIfIdle(forScrubPasses: 0)
        {
            executor.enqueue(after: Self.startupMaintenanceDelay + .milliseconds(60 * timerJitterPermille)) { [weak self] in
                self?.scheduleShrinking()
                self?.scheduleScrub()
            }
            return
        }
        // Schedule a checkpoint even without a new batch, since what an earlier process has written has to become durable too.
        scheduleCheckpoint()
        scheduleScrub()
        scheduleShrinking()
    }

    /// Writes a batch, and calls `written` on this executor once it is in the file. The table sends one batch at a time, except that it may
    /// send a last one when it closes.
    func write(_ batch: TableBatch, written: @escaping @Sendable () -> Void) {
        executor.enqueue { [self] in
            batch.previousBatchToFree.free()
            let isFirst = file.perform { (file) throws(StorageError) in
                file.pendingBatches.append(batch)
                return file.pendingBatches.count == 1
            }
            if isFirst == true { writeNextBatch(written) }
            trimHeapIfLoadEnded(afterBatchOf: batch.rowChanges.memoryBytes)
        }
    }

    /// Returns free heap memory to the system when a small batch follows large ones, which marks the end of a bulk load such as a shard
    /// split. Returning it during the load would be wasted, since the load keeps reusing it.
    private func trimHeapIfLoadEnded(afterBatchOf byteCount: Int) {
        if byteCount >= Self.largeBatchBytes { hadLargeBatchSinceHeapTrim.store(true, ordering: .relaxed) }
        if byteCount < Self.largeBatchBytes / 16, hadLargeBatchSinceHeapTrim.exchange(false, ordering: .relaxed) {
            HeapTrimmer.scheduleTrim()
        }
    }

    private enum WriteAttempt {
        /// No batch waits any more, because a snapshot has replaced the file.
        case noPendingBatch
        case written
        case stalled(StallCause)
    }

    private func writeNextBatch(_ written: @escaping @Sendable () -> Void) {
        executor.assertCallerIsOnExecutor()
        let attempt: WriteAttempt? = file.perform { (file) throws(StorageError) in
            guard let batch = file.pendingBatches.first else { return .noPendingBatch }
            try reclaimSnapshotSpaceIfNeeded(for: &file)
            try resizePageCache(of: &file, for: batch.rowChanges)
            if let stallCause = try file.write(batch) { return .stalled(stallCause) }
            try fitPageCacheToMemoryShare(of: &file)
            file.pendingBatches.removeFirst()
            return .written
        }
        switch attempt {
        case nil, .noPendingBatch: return
        case .written:
            stallReportSchedule.withLock { $0 = StallReportSchedule() }
            written()
            checkpoint()
            scheduleShrinking()
            scheduleClosingIfStillIdle()
        case .stalled(let stallCause):
            reportStall(stallCause)
            let delay: TimeSpan =
                if case .longRunningReader = stallCause { .milliseconds(environment.limits.blockedBatchRetryMilliseconds) } else {
                    Self.stalledWriteRetryInterval
                }
            executor.enqueue(after: delay) { [weak self] in
                guard let self, !file.isClosing else { return }
                writeNextBatch(written)
            }
        }
    }

    private func scheduleClosingIfStillIdle() {
        let isFirst: Bool = batchesSinceReopening.withLock { count in
            count? += 1
            return count == 1
        }
        guard isFirst else { return }
        executor.enqueue(after: Self.idleWriteRateMax.time) { [weak self] in
            guard let self, !file.isClosing else { return }
            if batchesSinceReopening.withLock({ $0 ?? .max }) <= Self.idleWriteRateMax.batchCount {
                _ = closeIfIdle(forScrubPasses: 0)
            }
            batchesSinceReopening.withLock { $0 = nil }
        }
    }

    private func fitPageCacheToMemoryShare(of file: inout TableFile) throws(StorageError) {
        if let cacheShare { try file.resizePageCache(byteCount: cacheShare.bytesPerCache) }
    }

    /// Sizes SQLite's page cache for a batch. The cache must hold the pages that the batch changes repeatedly, or SQLite would write them
    /// many times. It should hold no more than those, so that SQLite writes the other pages early and spreads the disk writes over the
    /// whole transaction.
    private func resizePageCache(of file: inout TableFile, for changes: RowChanges) throws(StorageError) {
        guard let cacheShare else { return }
        let wanted = environment.limits.batchPageCacheBytesMin + changes.randomAccessChangeCount * Self.cacheBytesPerRandomAccessChange
        try file.resizePageCache(byteCount: min(wanted, max(cacheShare.bytesPerCache, environment.batchPageCacheBytesMax)))
    }

    private func reportStall(_ stallCause: StallCause) {
        if stallCause == .diskFull { releaseDiskReserve() }
        if case .longRunningReader = stallCause { handlers.onCompletion(.tableWriteBlockedByReader) }
        guard let milliseconds = stallReportSchedule.withLock({ $0.recordFailureReturningWaitToReport() }),
            let path = file.perform({ (file) throws(StorageError) in file.path })
        else { return }
        let named = stallCause.withLockHolders { environment.fileSystem.lockHolders(of: path) }
        let stall = StorageStall(path: path, waitedMilliseconds: milliseconds, cause: named)
        stallReportSchedule.withLock { $0.lastReport = stall }
        handlers.onStall(stall)
        if stallCause == .diskFull, milliseconds >= Self.oversizedBatchWaitMilliseconds { reportBatchIfOversized() }
    }

    /// Reports the blocked batch as too large if it covers several entries, and exceeds the change limit that applies on a full disk.
    private func reportBatchIfOversized() {
        let quota = BatchSchedule.guaranteedDiskQuota(freeBytes: 0, environment.limits, environment.writeMemoryBudget)
        let slot: Slot?? = file.perform { (file) throws(StorageError) in
            guard let batch = file.pendingBatches.first, batch.state.appliedUpTo > file.committedUpTo.next else { return nil }
            return batch.rowChanges.changedKeyAndElementCount > quota ? file.committedUpTo : nil
        }
        if let slot, let slot { handlers.onCompletion(.tableBatchExceedsFreeSpace(after: slot)) }
    }

    var lastReportedStall: StorageStall? { stallReportSchedule.withLock { $0.lastReport } }

    private func releaseDiskReserve() {
        snapshotSpace.deleteSnapshotsNotInTransfer()
        var diskSpace = FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)
        _ = diskSpace.releaseReserveAndMarkFull()
    }

    /// Makes all committed batches durable although the disk is full. If the checkpoint lacks space, this frees the disk space that the
    /// node keeps in reserve, and tries again.
    func checkpointDespiteFullDisk() {
        executor.assertCallerIsOnExecutor()
        scheduleShrinking(isLowOnSpace: true)
        // Trim the write-ahead log: a reader or a failed step of shrinking may have left it holding space that other replicas need.
        _ = file.perform { (file) throws(StorageError) in try file.trimWALIfGrown() }
        guard file.perform({ (file) throws(StorageError) in file.durableUpTo < file.committedUpTo }) == true else { return }
        checkpoint(isForced: true)
        guard file.perform({ (file) throws(StorageError) in file.didCheckpointHitFullDisk }) == true else { return }
        releaseDiskReserve()
        checkpoint(isForced: true)
    }

    /// Schedules one step of shrinking the file, unless one is scheduled. This happens after each batch. It also happens at startup, since
    /// an earlier process may have ended in the middle of shrinking. `isLowOnSpace` means that the disk is full.
    private func scheduleShrinking(isLowOnSpace: Bool = false) {
        guard !isShrinkingScheduled.exchange(true, ordering: .relaxed) else { return }
        executor.enqueue(after: Self.shrinkStepInterval) { [weak self] in
            guard let self, !file.isClosing else { return }
            isShrinkingScheduled.store(false, ordering: .relaxed)
            let result = file.performCatchingFullOrBusy { (file) throws(StorageError) in
                try file.shrink(isLowOnSpace: isLowOnSpace, replicaCount: environment.writeMemoryBudget.replicaCount)
            }
            // Release the node's disk space reserve, since shrinking needs some free space before it can free any. Shrinking resumes with
            // the next batch or `checkpointDespiteFullDisk`.
            if case .failure(let error)? = result, error.kind == .full { releaseDiskReserve() }
            guard case .success(let step)? = result, step != .notNeeded else { return }
            // Force a checkpoint after the last step, since only a complete checkpoint makes the file smaller. Also force one while a
            // reader blocks shrinking, since a successful checkpoint shows that the reader has finished.
            checkpoint(isForced: step != .needsMoreSteps || isLowOnSpace)
            if step == .finished { HeapTrimmer.scheduleTrim() } else { scheduleShrinking(isLowOnSpace: isLowOnSpace) }
        }
    }

    /// Makes a checkpoint if one is due or forced, and reports up to which slot the table is durable. If later commits are not durable yet,
    /// it schedules another checkpoint.
    func checkpoint(isForced isWanted: Bool = false) {
        executor.assertCallerIsOnExecutor()
        // On a full disk, checkpoint after every transaction, since the write-ahead logs of all tables have to fit into the disk space that
        // the node had kept in reserve.
        let diskSpace = FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)
        let isShortOfSpace = diskSpace.isTooFullToResumeWrites
        let isWanted = isWanted || isShortOfSpace && diskSpace.isTooFullForWrites
        let after: (durable: Slot?, isBehind: Bool)? = file.perform { (file) throws(StorageError) in
            if isWanted { try file.checkFilesWereNotReplaced() }
            usedFileBytes.store(try file.usedBytes(), ordering: .relaxed)
            let durable = try file.checkpoint(isForced: isWanted)
            // While disk space is short, keep trimming the write-ahead log. Otherwise it would take all the space that deletes free.
            try isShortOfSpace ? file.trimWALIfGrown() : file.walTrimmer.recordBaselineSize()
            // Another checkpoint is also needed if a reader has blocked this one. Comparing slots can miss that, since shrinking the file
            // writes frames without advancing the slot.
            return (durable, file.durableUpTo < file.committedUpTo || file.isWALPinnedByReader)
        }
        guard let after else { return }
        if let durable = after.durable { handlers.onCompletion(.tableDurable(upTo: durable)) }
        if after.isBehind { scheduleCheckpoint() }
    }

    /// Schedules a checkpoint, unless one is scheduled. The ledger can compact its log only up to the table's last checkpoint, and without
    /// this timer a table with few writes would rarely make one.
    private func scheduleCheckpoint() {
        guard !isCheckpointScheduled.exchange(true, ordering: .relaxed) else { return }
        executor.enqueue(after: Self.checkpointInterval) { [weak self] in
            guard let self else { return }
            isCheckpointScheduled.store(false, ordering: .relaxed)
            // Don't reopen an idle file for this: closing has already made it durable.
            if file.isOpen { checkpoint(isForced: true) }
        }
    }

    private func scheduleScrub(after intervals: Int64 = 1) {
        executor.enqueue(after: .milliseconds(intervals * environment.limits.scrubIntervalMilliseconds)) { [weak self] in
            guard let self, !file.isClosing else { return }
            let pause = file.perform { (file) throws(StorageError) in
                try fitPageCacheToMemoryShare(of: &file)
                if environment.limits.truncatesIdleWALs, let slot = try file.truncateWALIfIdle(afterScrubIntervals: intervals) {
                    handlers.onCompletion(.tableDurable(upTo: slot))
                }
                return try file.scrubStepReturningDelayFactor()
            }
            guard let pause else { return }
            // If the table is idle and its file is closed now, wait about eight times longer, since the next scrub has to reopen the file.
            scheduleScrub(
                after: pause > 1 && closeIfIdle(forScrubPasses: environment.limits.scrubPassesBeforeIdleTableCloses)
                    ? 8 * pause * (1000 + timerJitterPermille) / 1000 : pause)
        }
    }

    /// Closes the file if it has been unchanged during `passes` background checks of all pages, and returns whether it has done so. The
    /// next use reopens it.
    private func closeIfIdle(forScrubPasses passes: Int?) -> Bool {
        let diskSpace = FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)
        guard let passes, !diskSpace.isTooFullForWrites,
            let closed = file.perform({ (file) throws(StorageError) in try file.prepareToCloseIfIdle(forScrubPasses: passes) }), let closed
        else { return false }
        file.close { [environment] (file) throws(StorageError) in
            diskSpace.releaseReserveIfTooFullToOpen()
            file = try TableFile(closed, environment: environment)
        }
        handlers.onCompletion(.tableDurable(upTo: closed.state.appliedUpTo))
        didCloseIdleFile(closed.state)
        batchesSinceReopening.withLock { $0 = 0 }
        return true
    }

    /// Tries once to write the waiting batches, and closes the file. A batch that can't be written right now is dropped, since its entries
    /// are still in the ledger.
    func close() {
        file.beginClosing()
        executor.enqueue { [self] in
            // Release the disk space that is reserved for a snapshot. The snapshot store can't be relied on for that, since it may have
            // closed before the last reservation was made.
            if let path = snapshotPathWithReservedSpace.withLock({ $0.take() }) { snapshotSpace.releaseReservedSpace(path) }
            _ = file.perform { (file) throws(StorageError) in
                file.snapshotCopier = nil
                while let batch = file.pendingBatches.first, try file.write(batch) == nil { file.pendingBatches.removeFirst() }
            }
            file.close()
        }
    }
}
