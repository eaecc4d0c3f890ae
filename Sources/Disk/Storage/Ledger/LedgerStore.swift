package import DecreeMeasurements
package import DecreePaxos
package import DecreeReplica
import DecreeSQLite
import DequeModule
import Synchronization

/// Runs a replica's ledger, the file with its Paxos promise and log, on its own executor, so that the replica never waits for the disk.
/// Each write is one transaction and one sync. The caller does the group commit: it gathers the changes of one event loop iteration in one
/// write.
///
/// A write that a lock or a full disk blocks is retried, and later requests queue behind it. Periodic maintenance compacts the log and
/// watches the disk's free space.
package final class LedgerStore: LedgerPort, Sendable {
    private enum Request {
        case commit(LedgerWrite)
        case read(LedgerReadRequest)
    }

    private struct State {
        /// A blocked write, and the requests queued after it. All are answered in order.
        var blockedRequests: Deque<Request> = []
        var stallReportSchedule = StallReportSchedule()
        var freeSpaceMonitor: FreeSpaceMonitor
        /// The replica's table. On a full disk the ledger tells it to flush, since log entries can be deleted only once the table holds
        /// them durably.
        weak var table: (any TableMaintenanceHooks)?
        var hasCommittedSinceMaintenance = false
        var commitTimeSinceMaintenance = TimeSpan.zero
        var logOverrunBytesRequested = 0
        var maintenanceRunCount = 0
        /// The id of the most recently scheduled maintenance timer. A timer with an older id counts as cancelled, and does nothing.
        var latestMaintenanceTimerID = 0
        /// The time to the next maintenance run.
        var maintenanceDelay = LedgerStore.maintenanceInterval
    }

    let path: String
    private let executor: any StorageExecutor
    let handlers: StorageHandlers
    let fileSystem: any StorageFileSystem
    private let file: GuardedFile<LedgerFile>
    private let truncatesWALWhenIdle: Bool
    private let fileReplacementDetector: Mutex<FileReplacementDetector>
    private let state: Mutex<State>
    private let commitTimeHistogram = Mutex(DurationHistogram())

    /// The usual delay between two runs of maintenance, which compacts the log and checks the free disk space.
    private static let maintenanceInterval = TimeSpan.milliseconds(250)
    /// While nothing is committed, the delay between maintenance runs doubles up to this limit.
    private static let maintenanceIntervalMax = TimeSpan.milliseconds(4000)
    /// The delays between maintenance runs while compaction is behind. `idle` applies after several runs without a commit (after one, on a
    /// full disk), and `busy` otherwise.
    private static let maintenanceDelaysDuringBacklog = (busy: TimeSpan.milliseconds(20), idle: TimeSpan.milliseconds(1))
    /// While compaction is behind, the delay before the next maintenance run is the time spent in commits since the last run, times this
    /// factor, up to `maintenanceInterval`. So under load, maintenance neither delays commits nor releases free pages that the log soon
    /// needs again.
    private static let maintenanceBackoffFactor: Int64 = 8
    /// Once in this many maintenance runs, the ledger checks that its files were not deleted or replaced. If the disk is full, it then also
    /// tells the table to flush, so that the log can be compacted.
    private static let maintenanceRunsPerReplacementCheck = 4
    private static let blockedWriteRetryInterval = TimeSpan.milliseconds(Int64(Database.busyTimeoutMilliseconds))

    init(
        _ file: consuming sending LedgerFile, nodeDirectory: String, environment: StorageEnvironment,
        executor: any StorageExecutor,
        handlers: StorageHandlers
    ) {
        path = file.path
        self.executor = executor
        self.handlers = handlers
        fileSystem = environment.fileSystem
        truncatesWALWhenIdle = environment.limits.truncatesIdleWALs
        fileReplacementDetector = Mutex(FileReplacementDetector(path: file.path, environment.fileSystem))
        state = Mutex(State(freeSpaceMonitor: FreeSpaceMonitor(nodeDirectory: nodeDirectory, environment)))
        let directory = FileSystem.parentDirectory(of: path)
        let endMarker = file.endMarker
        self.file = GuardedFile(file) { [fileSystem] error in
            guard error.kind == .damaged else { return handlers.onFailure(error) }
            endMarker.finish()
            // Leave a marker file, since the next opening reads only a few pages and might not find this damage again.
            try? SuspectMarker(ofLedgerIn: directory, fileSystem).create(String(error.cause))
            handlers.onCompletion(.fileDamaged(String(error.cause)))
        }
        // Check the free space immediately, so that a disk that was full before a restart does not accept writes until the first timer.
        scheduleMaintenance(.zero)
    }

    func attachTable(_ table: some TableMaintenanceHooks) { state.withLock { $0.table = table } }

    package func commit(_ write: LedgerWrite) { executor.enqueue { [self] in performOrQueue(.commit(write)) } }

    package func read(_ request: LedgerReadRequest) { executor.enqueue { [self] in performOrQueue(.read(request)) } }

    package func compact(upTo: Slot, durableUpTo: Slot) {
        executor.enqueue { [self] in
            _ = file.perform { (file) throws(StorageError) in file.compaction.requestCompaction(upTo: upTo, durableUpTo: durableUpTo) }
        }
    }

    package func setExtraLogAllowance(bytes count: Int) { state.withLock { $0.logOverrunBytesRequested = count } }

    /// Runs `body` on the ledger's executor, then calls `then` there. If the file is closed or has failed, neither runs.
    func perform<Result: Sendable>(
        _ body: @escaping @Sendable (inout LedgerFile) throws(StorageError) -> Result, then: @escaping @Sendable (Result) -> Void
    ) {
        executor.enqueue { [self] in
            if let result = file.perform({ (file) throws(StorageError) in try body(&file) }) { then(result) }
            _ = file.perform { (file) throws(StorageError) in try file.checkpointIfDue() }
        }
    }

    /// How many commits, and so syncs, this ledger has made since it was opened. Nil once it is closed.
    package var commitCount: Int? {
        file.perform { (file) throws(StorageError) in file.connection.commitCount }
    }

    /// How long the commits have taken, nearly all of it for their syncs. May be called on any thread, and does not wait for a commit.
    package var commitDurations: DurationHistogram { commitTimeHistogram.withLock { $0 } }

    /// The latest report about the blocked write, or nil if no write is blocked.
    package var currentWriteStall: StorageStall? { state.withLock { $0.stallReportSchedule.lastReport } }

    /// Closes the file after all requests that were enqueued before. A write that is still blocked is dropped without an answer.
    package func close() {
        file.beginClosing()
        executor.enqueue { [self] in
            _ = file.perform { $0.endMarker.finish() }
            file.close()
            state.withLock { $0.blockedRequests = [] }
        }
    }

    private func performOrQueue(_ request: Request) {
        executor.assertCallerIsOnExecutor()
        let mustWait = state.withLock { state in
            if !state.blockedRequests.isEmpty { state.blockedRequests.append(request) }
            return !state.blockedRequests.isEmpty
        }
        if !mustWait, !tryPerformRequest(request) {
            state.withLock { state in
                state.blockedRequests.append(request)
                state.stallReportSchedule = StallReportSchedule()
            }
            retryBlockedRequestsLater()
        }
    }

    private func retryBlockedRequestsLater() {
        executor.enqueue(after: Self.blockedWriteRetryInterval) { [weak self] in
            guard let self, !file.isClosing else { return }
            while let request = state.withLock({ $0.blockedRequests.first }) {
                guard tryPerformRequest(request) else { return retryBlockedRequestsLater() }
                state.withLock { state in
                    state.blockedRequests.removeFirst()
                    state.stallReportSchedule = StallReportSchedule()
                }
            }
        }
    }

    /// Performs a request and reports its result. Returns false if a lock, a reader or a full disk blocks it, so that it has to be retried.
    private func tryPerformRequest(_ request: Request) -> Bool {
        executor.assertCallerIsOnExecutor()
        switch request {
        case .commit(let write): return tryCommit(write)
        case .read(let request):
            let served = file.perform { (file) throws(StorageError) in try file.readEntriesForPeer(request) }
            if let served {
                if let notice = served.notice { handlers.onOperatorNotice(notice) }
                handlers.onCompletion(.ledgerEntriesRead(request, served.rows))
            }
            return true
        }
    }

    private func tryCommit(_ write: LedgerWrite) -> Bool {
        var result: StallCause??
        let time = executor.measureDuration { result = file.perform { (file) throws(StorageError) in try file.commit(write) } }
        guard let stallCause = result else { return true }
        if stallCause == nil { commitTimeHistogram.withLock { $0.add(nanoseconds: time.nanoseconds) } }
        if let stallCause {
            reportStall(stallCause)
            // On a full disk, retry immediately: `reportStall` may just have freed space by deleting the reserve file.
            guard stallCause == .diskFull, file.perform({ (file) throws(StorageError) in try file.commit(write) }) == .some(nil) else {
                return false
            }
        }
        recordCommit(taking: time)
        handlers.onCompletion(.ledgerCommitted(SyncReceipt(committed: write, within: time)))
        // Checkpoint only after reporting the commit, so that the replica does not wait while SQLite copies pages.
        _ = file.perform { (file) throws(StorageError) in try file.checkpointIfDue() }
        return true
    }

    private func reportStall(_ stallCause: StallCause) {
        if stallCause == .diskFull { state.withLock { $0.freeSpaceMonitor }.snapshotSpaceAllocator.deleteSnapshotsNotInTransfer() }
        let (milliseconds, hasFreeSpace) = state.withLock { state in
            (
                state.stallReportSchedule.recordFailureReturningWaitToReport(),
                stallCause == .diskFull ? state.freeSpaceMonitor.releaseReserveAndMarkFull() : nil
            )
        }
        if let hasFreeSpace { reportSpaceChange(hasFreeSpace: hasFreeSpace) }
        guard let milliseconds else { return }
        let named = stallCause.withLockHolders { fileSystem.lockHolders(of: path) }
        let stall = StorageStall(path: path, waitedMilliseconds: milliseconds, cause: named)
        state.withLock { $0.stallReportSchedule.lastReport = stall }
        handlers.onStall(stall)
    }

    private func reportSpaceChange(hasFreeSpace: Bool) {
        handlers.onCompletion(.freeSpaceChanged(hasFreeSpace: hasFreeSpace))
        _ = file.perform { (file) throws(StorageError) in file.compaction.diskHasFreeSpace = hasFreeSpace }
        let change = hasFreeSpace ? "has room again" : "has less room than its reserve: until there is more, only deletes are accepted"
        handlers.onOperatorNotice("the disk of \(path) \(change)")
        if !hasFreeSpace { state.withLock { $0.table }?.flushAndCheckpoint() }
    }

    private func recordCommit(taking time: TimeSpan) {
        let wasLong = state.withLock { state in
            state.hasCommittedSinceMaintenance = true
            state.commitTimeSinceMaintenance = state.commitTimeSinceMaintenance + time
            guard state.maintenanceDelay > Self.maintenanceInterval else { return false }
            state.maintenanceDelay = Self.maintenanceInterval
            // Make the next maintenance run check that the ledger's files still exist, since it rarely checked while the ledger was idle.
            state.maintenanceRunCount = Self.maintenanceRunsPerReplacementCheck - 1
            return true
        }
        if wasLong { scheduleMaintenance(Self.maintenanceInterval) }
    }

    /// Schedules the next maintenance run, and cancels the one that was scheduled before.
    private func scheduleMaintenance(_ delay: TimeSpan) {
        let number = state.withLock { state in
            state.latestMaintenanceTimerID += 1
            return state.latestMaintenanceTimerID
        }
        executor.enqueue(after: delay) { [weak self] in
            guard let self, state.withLock({ $0.latestMaintenanceTimerID }) == number else { return }
            runMaintenance()
        }
    }

    /// Checks the free disk space and that the ledger's files still exist, does one small step of log compaction, and schedules the next
    /// run. It runs even while a write is blocked.
    private func runMaintenance() {
        executor.assertCallerIsOnExecutor()
        let free = state.withLock { $0.freeSpaceMonitor }.reclaimAndMeasureFreeBytes()
        let (isIdle, isLongIdle, checksFiles, hasFreeSpace, crowded) = state.withLock { state in
            defer { state.hasCommittedSinceMaintenance = false }
            state.maintenanceRunCount += 1
            let checksFiles =
                state.maintenanceRunCount.isMultiple(of: Self.maintenanceRunsPerReplacementCheck)
                || state.maintenanceDelay > Self.maintenanceInterval
            let hasFreeSpace = state.freeSpaceMonitor.updateHasFreeSpace(free: free)
            let isLongIdle = !state.hasCommittedSinceMaintenance && state.maintenanceDelay == Self.maintenanceIntervalMax
            let isLonger = !state.hasCommittedSinceMaintenance && state.freeSpaceMonitor.hasFreeSpace
            state.maintenanceDelay =
                isLonger ? min(state.maintenanceDelay + state.maintenanceDelay, Self.maintenanceIntervalMax) : Self.maintenanceInterval
            return (
                !state.hasCommittedSinceMaintenance, isLongIdle, checksFiles, hasFreeSpace,
                checksFiles && !state.freeSpaceMonitor.hasFreeSpace ? state.table : nil
            )
        }
        if let hasFreeSpace { reportSpaceChange(hasFreeSpace: hasFreeSpace) }
        crowded?.flushAndCheckpoint()
        // Tell the table to look for a damage marker file from `decree verify`. The ledger's timer triggers this, because an idle table's
        // own timers may not fire for minutes.
        if checksFiles { state.withLock { $0.table }?.verifyIfMarkedAsDamaged() }
        let extraBytes: Int = state.withLock {
            $0.freeSpaceMonitor.hasFreeSpace ? min($0.logOverrunBytesRequested, Int(clamping: (free ?? 0) / 4)) : 0
        }
        let hasMore = file.perform { (file) throws(StorageError) in
            file.compaction.logOverrunBytesAllowed = extraBytes
            if checksFiles {
                try fileReplacementDetector.withLock { (watch) throws(StorageError) in try watch.checkNotReplaced(file.connection) }
            }
            // Check the WAL index (`-shm`) only while idle. A busy ledger soon restarts its write-ahead log, which renews the index.
            if checksFiles, isIdle { try file.connection.rebuildWALIndexIfDamaged() }
            var hasMore = false
            // If a lock, a reader or a full disk blocks this step, the next run retries it.
            let stallCause = try file.attemptWrite { (file) throws(StorageError) in
                hasMore = try file.runMaintenanceStepIfAny(isIdle: isIdle, isLongIdle: isLongIdle, on: executor)
            }
            // Force a checkpoint when freed pages should go back to the file system, since only a checkpoint shrinks the file.
            try file.checkpointIfDue(
                force: isIdle && !file.compaction.diskHasFreeSpace
                    || isLongIdle && !hasMore && file.compaction.hasVacuumedSinceCheckpoint)
            if truncatesWALWhenIdle && isLongIdle && !hasMore || isIdle && file.isWALOvergrown { try file.truncateWAL() }
            if file.compaction.diskHasFreeSpace { try file.walTrimmer.recordBaselineSize() }
            // Drop any index that a user has added to the ledger. A table does that when it reopens, but the ledger stays open.
            if checksFiles, !isIdle { try ManualSchemaAdditions.dropIfAny(file.connection) }
            if stallCause == nil { try file.verifyNextLogRows() }
            if isIdle, !hasMore { file.connection.releasePageCache() }
            return hasMore && stallCause == nil
        }
        let backlogInterval = state.withLock { state in
            let commitTime = exchange(&state.commitTimeSinceMaintenance, with: .zero)
            if isLongIdle || isIdle && !state.freeSpaceMonitor.hasFreeSpace { return Self.maintenanceDelaysDuringBacklog.idle }
            let yielded =
                state.freeSpaceMonitor.hasFreeSpace ? min(commitTime * Self.maintenanceBackoffFactor, Self.maintenanceInterval) : .zero
            return max(Self.maintenanceDelaysDuringBacklog.busy, yielded)
        }
        if let hasMore { scheduleMaintenance(hasMore ? backlogInterval : state.withLock { $0.maintenanceDelay }) }
    }
}
