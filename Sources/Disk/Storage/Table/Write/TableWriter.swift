import DecreePaxos
import DecreeReplica
import DecreeSQLite
import Synchronization

/// Writes a table's batches into its file, on its own executor. Between batches it makes checkpoints, and copies, shrinks and scrubs the file.
///
/// If an obstacle prevents a batch (a lock, a reader, a full disk), nothing was written. The writer waits and tries again.
final class TableWriter: Sendable {
    let executor: any StorageExecutor
    let handlers: StorageHandlers
    let environment: StorageEnvironment
    let file: GuardedFile<TableFile>
    let share: CacheShare?
    let snapshotSpace: SnapshotSpace
    /// The path for which a copy has last claimed space. The claim outlasts the copy's last step, and a failure of the file.
    let claimedPath = Mutex<String?>(nil)
    private let nodeDirectory: String
    /// Called when the file of an idle table has been closed.
    private let hasClosed: @Sendable (TableState) -> Void
    /// From 0 to 999. If a thousand closed tables opened at the same moment, heartbeats would come too late for the leases.
    private let spread: Int64
    private let reports = Mutex(StallReports())
    private let isCheckpointPlanned = Atomic(false)
    private let isShrinkingPlanned = Atomic(false)
    let usedBytes = Atomic(0)
    private let hadLargeBatch = Atomic(false)
    /// How many batches have come since the file was closed after a long idle time. Nil if it was not.
    private let batchesSinceIdle = Mutex<Int?>(nil)

    private static let checkpointInterval = TimeSpan.milliseconds(5000)
    /// The time between two steps of shrinking, in which batches can come.
    private static let shrinkInterval = TimeSpan.milliseconds(20)
    /// A table with a longer write-ahead log was in use when the last process ended.
    private static let idleLogBytesMax: UInt64 = 256 << 10
    private static let largeBatchBytes = 16 << 20
    /// A page of each index, and one of the rows.
    private static let cacheBytesOfScatteredChange = 3 * DatabaseKind.pageBytes
    /// A table that gets only so many batches within so long after an idle time is closed again at once. Otherwise one write to each of
    /// a thousand shards would keep all their tables open.
    private static let shortUse: (batchCount: Int, time: TimeSpan) = (3, .milliseconds(1000))
    private static let lateMaintenance = TimeSpan.milliseconds(40_000)
    static let retryInterval = TimeSpan.milliseconds(Int64(Database.busySliceMilliseconds))

    init(
        _ file: consuming sending TableFile, nodeDirectory: String, environment: StorageEnvironment, executor: any StorageExecutor,
        handlers: StorageHandlers, failed: @escaping @Sendable (StorageError) -> Void, hasClosed: @escaping @Sendable (TableState) -> Void
    ) {
        self.hasClosed = hasClosed
        self.executor = executor
        self.handlers = handlers
        self.environment = environment
        share = environment.cacheBudget.map(CacheShare.init)
        self.nodeDirectory = nodeDirectory
        snapshotSpace = SnapshotSpace(directory: nodeDirectory, environment)
        spread = Int64((file.state.incarnation.rawValue ^ UInt64(file.state.owner.shard.rawValue)) % 1000)
        let logPath = file.path + "-wal"
        self.file = GuardedFile(file, failed: failed)
        // The next replica that opens can use this one's memory, and the elections need not share the processors with maintenance.
        if environment.limits.closesAtStart, (try? environment.fileSystem.byteCount(of: logPath)) ?? 0 <= Self.idleLogBytesMax,
            closeIfIdle(passes: 0)
        {
            executor.enqueue(after: Self.lateMaintenance + .milliseconds(60 * spread)) { [weak self] in
                self?.planShrinking()
                self?.planScrub()
            }
            return
        }
        // What an earlier process has written has to become durable too.
        planCheckpoint()
        planScrub()
        planShrinking()
    }

    /// Calls `written` on this executor once the batch is in the file. Only one batch comes at a time, and perhaps a last one after it.
    func write(_ batch: TableBatch, written: @escaping @Sendable () -> Void) {
        executor.enqueue { [self] in
            batch.obsolete.free()
            let isFirst = file.perform { (file) throws(StorageError) in
                file.waiting.append(batch)
                return file.waiting.count == 1
            }
            if isFirst == true { writeFirst(written) }
            releaseMemory(afterBatchOf: batch.rows.valueBytes)
        }
    }

    /// A load of many rows, such as a split, leaves much free memory behind. While it lasts, that memory is used again.
    private func releaseMemory(afterBatchOf byteCount: Int) {
        if byteCount >= Self.largeBatchBytes { hadLargeBatch.store(true, ordering: .relaxed) }
        if byteCount < Self.largeBatchBytes / 16, hadLargeBatch.exchange(false, ordering: .relaxed) { FreeMemory.giveBackSoon() }
    }

    private enum Attempt {
        /// A snapshot has replaced the table since.
        case nothingWaits
        case written
        case met(StallCause)
    }

    private func writeFirst(_ written: @escaping @Sendable () -> Void) {
        let attempt: Attempt? = file.perform { (file) throws(StorageError) in
            guard let batch = file.waiting.first else { return .nothingWaits }
            try yieldSpace(to: &file)
            try fitCache(of: &file, to: batch.rows)
            if let stallCause = try file.write(batch) { return .met(stallCause) }
            try fitCache(of: &file)
            file.waiting.removeFirst()
            return .written
        }
        switch attempt {
        case nil, .nothingWaits: return
        case .written:
            reports.withLock { $0 = StallReports() }
            written()
            checkpoint()
            planShrinking()
            closeAfterShortUse()
        case .met(let stallCause):
            reportStall(stallCause)
            let delay: TimeSpan =
                if case .reader = stallCause { .milliseconds(environment.limits.readerRetryMilliseconds) } else { Self.retryInterval }
            executor.enqueue(after: delay) { [weak self] in
                guard let self, !file.isClosing else { return }
                writeFirst(written)
            }
        }
    }

    private func closeAfterShortUse() {
        let isFirst: Bool = batchesSinceIdle.withLock { count in
            count? += 1
            return count == 1
        }
        guard isFirst else { return }
        executor.enqueue(after: Self.shortUse.time) { [weak self] in
            guard let self, !file.isClosing else { return }
            if batchesSinceIdle.withLock({ $0 ?? .max }) <= Self.shortUse.batchCount { _ = closeIfIdle(passes: 0) }
            batchesSinceIdle.withLock { $0 = nil }
        }
    }

    private func fitCache(of file: inout TableFile) throws(StorageError) {
        if let share { try file.fitCache(byteCount: share.byteCount) }
    }

    /// The pages that a batch comes back to have to stay in the cache, or SQLite would write them many times. The others leave early, so
    /// their writes are paced over the whole batch.
    private func fitCache(of file: inout TableFile, to changes: RowChanges) throws(StorageError) {
        guard let share else { return }
        let wanted = environment.limits.batchPageBytesMin + changes.scatteredCount * Self.cacheBytesOfScatteredChange
        try file.fitCache(byteCount: min(wanted, max(share.byteCount, environment.batchPageBytes)))
    }

    private func reportStall(_ stallCause: StallCause) {
        if stallCause == .diskFull { giveReserveUp() }
        if case .reader = stallCause { handlers.completed(.tableWaitsForReader) }
        guard let milliseconds = reports.withLock({ $0.waited() }),
            let path = file.perform({ (file) throws(StorageError) in file.path })
        else { return }
        let named = stallCause.named { environment.fileSystem.lockHolders(of: path) }
        let stall = StorageStall(path: path, milliseconds: milliseconds, stallCause: named)
        reports.withLock { $0.stall = stall }
        handlers.stalled(stall)
    }

    var stall: StorageStall? { reports.withLock { $0.stall } }

    private func giveReserveUp() {
        snapshotSpace.deleteIdle()
        var diskSpace = DiskSpace(directory: nodeDirectory, environment)
        _ = diskSpace.noteDiskFull()
    }

    /// Call it on the executor. It makes everything in the file durable, and uses the reserve for that if it has to.
    func checkpointOnFullDisk() {
        planShrinking(isLowOnSpace: true)
        guard file.perform({ (file) throws(StorageError) in file.durableUpTo < file.committedUpTo }) == true else { return }
        checkpoint(isWanted: true)
        guard file.perform({ (file) throws(StorageError) in file.lacksSpace }) == true else { return }
        giveReserveUp()
        checkpoint(isWanted: true)
    }

    /// Call it after each batch, and after a start, since an earlier process may have ended in the middle of shrinking. `isLowOnSpace` means that the
    /// disk has no room.
    private func planShrinking(isLowOnSpace: Bool = false) {
        guard !isShrinkingPlanned.exchange(true, ordering: .relaxed) else { return }
        executor.enqueue(after: Self.shrinkInterval) { [weak self] in
            guard let self, !file.isClosing else { return }
            isShrinkingPlanned.store(false, ordering: .relaxed)
            let result = file.attempt { (file) throws(StorageError) in try file.shrink(isLowOnSpace: isLowOnSpace) }
            // A step makes room, but needs some first. The next batch or `checkpointOnFullDisk` tries it again.
            if case .failure(let error)? = result, error.kind == .full { giveReserveUp() }
            guard case .success(let step)? = result, step != .notNeeded else { return }
            // A file shrinks only at a checkpoint that copies everything. Such a checkpoint also shows that a reader has left.
            checkpoint(isWanted: step != .hasMore || isLowOnSpace)
            if step == .last { FreeMemory.giveBackSoon() } else { planShrinking(isLowOnSpace: isLowOnSpace) }
        }
    }

    /// Call it on the executor.
    func checkpoint(isWanted: Bool = false) {
        // On a full disk the logs of all tables have to fit into one reserve. So each starts over after every transaction.
        let isWanted = isWanted || DiskSpace(directory: nodeDirectory, environment).isShort
        let after: (durable: Slot?, isBehind: Bool)? = file.perform { (file) throws(StorageError) in
            if isWanted { try file.checkNames() }
            usedBytes.store(try file.usedBytes(), ordering: .relaxed)
            // Steps of shrinking have no slot, but their frames have to leave the log too.
            return (try file.checkpoint(isWanted: isWanted), file.durableUpTo < file.committedUpTo || file.isLogPinned)
        }
        guard let after else { return }
        if let durable = after.durable { handlers.completed(.tableDurable(upTo: durable)) }
        if after.isBehind { planCheckpoint() }
    }

    /// Makes sure that a checkpoint comes soon. Otherwise a table with few writes would hold up the log's compaction for long.
    private func planCheckpoint() {
        guard !isCheckpointPlanned.exchange(true, ordering: .relaxed) else { return }
        executor.enqueue(after: Self.checkpointInterval) { [weak self] in
            guard let self else { return }
            isCheckpointPlanned.store(false, ordering: .relaxed)
            // Closing has made it durable.
            if file.isOpen { checkpoint(isWanted: true) }
        }
    }

    private func planScrub(after intervals: Int64 = 1) {
        executor.enqueue(after: .milliseconds(intervals * environment.limits.scrubMilliseconds)) { [weak self] in
            guard let self, !file.isClosing else { return }
            let pause = file.perform { (file) throws(StorageError) in
                try fitCache(of: &file)
                return try file.scrubSomePages()
            }
            guard let pause else { return }
            // The next pass has to open the file again, so it comes later still.
            planScrub(
                after: pause > 1 && closeIfIdle(passes: environment.limits.idlePassesMax) ? 8 * pause * (1000 + spread) / 1000 : pause)
        }
    }

    /// Returns whether the file is closed now. Its next use opens it.
    private func closeIfIdle(passes: Int?) -> Bool {
        let diskSpace = DiskSpace(directory: nodeDirectory, environment)
        guard let passes, !diskSpace.isShort,
            let closed = file.perform({ (file) throws(StorageError) in try file.prepareClosing(after: passes) }), let closed
        else { return false }
        file.close { [environment] (file) throws(StorageError) in
            diskSpace.freeSpaceToOpen()
            file = try TableFile(closed, environment: environment)
        }
        handlers.completed(.tableDurable(upTo: closed.state.appliedUpTo))
        hasClosed(closed.state)
        batchesSinceIdle.withLock { $0 = 0 }
        return true
    }

    /// Tries once to write what has come, and closes the file. If an obstacle prevents a batch, its entries are still in the ledger.
    func close() {
        file.beginClosing()
        executor.enqueue { [self] in
            // The snapshot store may have closed before the copy's last claim.
            if let path = claimedPath.withLock({ $0.take() }) { snapshotSpace.release(path) }
            _ = file.perform { (file) throws(StorageError) in
                file.backup = nil
                while let batch = file.waiting.first, try file.write(batch) == nil { file.waiting.removeFirst() }
            }
            file.close()
        }
    }
}
