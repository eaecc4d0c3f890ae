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
        case read(LedgerRead)
    }

    private struct State {
        /// A blocked write, and the requests queued after it. All are answered in order.
        var blockedRequests: Deque<Request> = []
        var stallReports = StallReportSchedule()
        var diskSpace: DiskSpace
        /// The replica's table. On a full disk the ledger tells it to flush, since log entries can be deleted only once the table holds
        /// them durably.
        weak var table: (any LedgerDependent)?
        /// Whether anything was committed since the last maintenance run.
        var hasCommittedSinceMaintenance = false
        /// The total duration of the commits since the last maintenance run.
        var commitTimeSinceMaintenance = TimeSpan.zero
        var wantedExtraLogBytes = 0
        var maintenanceRunCount = 0
        /// The id of the most recently scheduled maintenance timer. A timer with an older id counts as cancelled, and does nothing.
        var scheduledRunNumber = 0
        /// The time to the next maintenance run.
        var maintenanceDelay = LedgerStore.maintenanceInterval
    }

    let path: String
    private let executor: any StorageExecutor
    let handlers: StorageHandlers
    let fileSystem: any StorageFileSystem
    private let file: GuardedFile<LedgerFile>
    private let truncatesWALWhenIdle: Bool
    private let replacementDetector: Mutex<FileReplacementDetector>
    private let state: Mutex<State>
    private let commitTimeHistogram = Mutex(DurationHistogram())

    /// The usual delay between two runs of maintenance, which compacts the log and checks the free disk space.
    private static let maintenanceInterval = TimeSpan.milliseconds(250)
    /// While nothing is committed, the delay between maintenance runs doubles up to this limit.
    private static let maintenanceIntervalMax = TimeSpan.milliseconds(4000)
    /// The short delays between maintenance runs while compaction has a backlog. `idle` applies after several runs without a commit, or on
    /// a full disk after one such run. Otherwise `busy` applies.
    private static let backlogIntervals = (busy: TimeSpan.milliseconds(20), idle: TimeSpan.milliseconds(1))
    /// While compaction has a backlog, the next maintenance run waits this many times as long as the commits since the last run took, up to
    /// `maintenanceInterval`. Backing off under load keeps maintenance from delaying commits, and from releasing free pages that a busy log
    /// soon needs again.
    private static let backlogDelayFactor: Int64 = 8
    /// Once in this many maintenance runs, the ledger checks that its files were not deleted or replaced. If the disk is full, it then also
    /// tells the table to flush, so that the log can be compacted.
    private static let runsBetweenFileChecks = 4
    private static let retryInterval = TimeSpan.milliseconds(Int64(Database.busyTimeoutMilliseconds))

    init(
        _ file: consuming sending LedgerFile, nodeDirectory: String, environment: StorageEnvironment, executor: any StorageExecutor,
        handlers: StorageHandlers
    ) {
        path = file.path
        self.executor = executor
        self.handlers = handlers
        fileSystem = environment.fileSystem
        truncatesWALWhenIdle = environment.limits.idleScrubPassesMax != nil
        replacementDetector = Mutex(FileReplacementDetector(path: file.path, environment.fileSystem))
        state = Mutex(State(diskSpace: DiskSpace(directory: nodeDirectory, environment)))
        self.file = GuardedFile(file, onFailure: handlers.onFailure)
        scheduleMaintenance(Self.maintenanceInterval)
    }

    func attach(_ table: some LedgerDependent) { state.withLock { $0.table = table } }

    package func commit(_ write: LedgerWrite) { executor.enqueue { [self] in performOrQueue(.commit(write)) } }

    package func read(_ request: LedgerRead) { executor.enqueue { [self] in performOrQueue(.read(request)) } }

    package func compact(upTo: Slot, durableUpTo: Slot) {
        executor.enqueue { [self] in
            _ = file.perform { (file) throws(StorageError) in file.compaction.requestCompaction(upTo: upTo, durableUpTo: durableUpTo) }
        }
    }

    package func extendLog(byBytes count: Int) { state.withLock { $0.wantedExtraLogBytes = count } }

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
    package var commitTimes: DurationHistogram { commitTimeHistogram.withLock { $0 } }

    /// The latest report about the blocked write, or nil if no write is blocked.
    package var stall: StorageStall? { state.withLock { $0.stallReports.lastReport } }

    /// Closes the file after all requests that were enqueued before. A write that is still blocked is dropped without an answer.
    package func close() {
        file.beginClosing()
        executor.enqueue { [self] in
            file.close()
            state.withLock { $0.blockedRequests = [] }
        }
    }

    private func performOrQueue(_ request: Request) {
        executor.assertOwnedByCaller()
        let mustWait = state.withLock { state in
            if !state.blockedRequests.isEmpty { state.blockedRequests.append(request) }
            return !state.blockedRequests.isEmpty
        }
        if !mustWait, !tryPerform(request) {
            state.withLock { state in
                state.blockedRequests.append(request)
                state.stallReports = StallReportSchedule()
            }
            tryAgainLater()
        }
    }

    private func tryAgainLater() {
        executor.enqueue(after: Self.retryInterval) { [weak self] in
            guard let self, !file.isClosing else { return }
            while let request = state.withLock({ $0.blockedRequests.first }) {
                guard tryPerform(request) else { return tryAgainLater() }
                state.withLock { state in
                    state.blockedRequests.removeFirst()
                    state.stallReports = StallReportSchedule()
                }
            }
        }
    }

    /// Performs a request and reports its result. Returns false if a lock, a reader or a full disk blocks it, so that it has to be retried.
    private func tryPerform(_ request: Request) -> Bool {
        executor.assertOwnedByCaller()
        switch request {
        case .commit(let write): return tryCommit(write)
        case .read(let request):
            let served = file.perform { (file) throws(StorageError) in try file.serveRead(request) }
            if let served {
                if let notice = served.notice { handlers.onNotice(notice) }
                handlers.onCompletion(.ledgerEntries(request, served.rows))
            }
            return true
        }
    }

    private func tryCommit(_ write: LedgerWrite) -> Bool {
        var result: StallCause??
        let time: TimeSpan = executor.measure { result = file.perform { (file) throws(StorageError) in try file.commit(write) } }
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
        if stallCause == .diskFull { state.withLock { $0.diskSpace }.snapshotSpace.deleteIdleSnapshots() }
        let (milliseconds, hasFreeSpace) = state.withLock { state in
            (state.stallReports.recordFailedAttempt(), stallCause == .diskFull ? state.diskSpace.recordDiskFull() : nil)
        }
        if let hasFreeSpace { reportSpaceChange(hasFreeSpace: hasFreeSpace) }
        guard let milliseconds else { return }
        let named = stallCause.withLockHolders { fileSystem.lockHolders(of: path) }
        let stall = StorageStall(path: path, waitedMilliseconds: milliseconds, stallCause: named)
        state.withLock { $0.stallReports.lastReport = stall }
        handlers.onStall(stall)
    }

    private func reportSpaceChange(hasFreeSpace: Bool) {
        handlers.onCompletion(.freeSpaceChanged(hasFreeSpace: hasFreeSpace))
        _ = file.perform { (file) throws(StorageError) in file.compaction.hasFreeSpace = hasFreeSpace }
        let change = hasFreeSpace ? "has room again" : "has less room than its reserve: until there is more, only deletes are accepted"
        handlers.onNotice("the disk of \(path) \(change)")
        if !hasFreeSpace { state.withLock { $0.table }?.makeDurable() }
    }

    private func recordCommit(taking time: TimeSpan) {
        let wasLong = state.withLock { state in
            state.hasCommittedSinceMaintenance = true
            state.commitTimeSinceMaintenance = state.commitTimeSinceMaintenance + time
            guard state.maintenanceDelay > Self.maintenanceInterval else { return false }
            state.maintenanceDelay = Self.maintenanceInterval
            // The ledger has been idle and has checked its files only rarely. Make the next maintenance run check that they were not
            // deleted meanwhile.
            state.maintenanceRunCount = Self.runsBetweenFileChecks - 1
            return true
        }
        if wasLong { scheduleMaintenance(Self.maintenanceInterval) }
    }

    /// Schedules the next maintenance run, and cancels the one that was scheduled before.
    private func scheduleMaintenance(_ delay: TimeSpan) {
        let number = state.withLock { state in
            state.scheduledRunNumber += 1
            return state.scheduledRunNumber
        }
        executor.enqueue(after: delay) { [weak self] in
            guard let self, state.withLock({ $0.scheduledRunNumber }) == number else { return }
            runMaintenance()
        }
    }

    /// Checks the free disk space and that the ledger's files still exist, does one small step of log compaction, and schedules the next
    /// run. It runs even while a write is blocked.
    private func runMaintenance() {
        executor.assertOwnedByCaller()
        let free: UInt64? = state.withLock { $0.diskSpace }.measureFreeBytes()
        let (isIdle, isLongIdle, checksFiles, hasFreeSpace, crowded) = state.withLock { state in
            defer { state.hasCommittedSinceMaintenance = false }
            state.maintenanceRunCount += 1
            let checksFiles =
                state.maintenanceRunCount.isMultiple(of: Self.runsBetweenFileChecks) || state.maintenanceDelay > Self.maintenanceInterval
            let hasFreeSpace = state.diskSpace.update(free: free)
            let isLongIdle = !state.hasCommittedSinceMaintenance && state.maintenanceDelay == Self.maintenanceIntervalMax
            let isLonger = !state.hasCommittedSinceMaintenance && state.diskSpace.hasFreeSpace
            state.maintenanceDelay =
                isLonger ? min(state.maintenanceDelay + state.maintenanceDelay, Self.maintenanceIntervalMax) : Self.maintenanceInterval
            return (
                !state.hasCommittedSinceMaintenance, isLongIdle, checksFiles, hasFreeSpace,
                checksFiles && !state.diskSpace.hasFreeSpace ? state.table : nil
            )
        }
        if let hasFreeSpace { reportSpaceChange(hasFreeSpace: hasFreeSpace) }
        crowded?.makeDurable()
        // Tell the table to look for the marker file with which `decree verify` reports damage. The ledger's timer does this, since an idle
        // table's own timers may sleep for minutes.
        if checksFiles { state.withLock { $0.table }?.checkIfMarkedSuspect() }
        let extraBytes: Int = state.withLock { $0.diskSpace.hasFreeSpace ? min($0.wantedExtraLogBytes, Int(clamping: (free ?? 0) / 4)) : 0 }
        let hasMore = file.perform { (file) throws(StorageError) in
            file.compaction.extraLogBytes = extraBytes
            if checksFiles {
                try replacementDetector.withLock { (watch) throws(StorageError) in try watch.checkNotReplaced(file.connection) }
            }
            var hasMore = false
            // If a lock, a reader or a full disk blocks this step, the next run retries it.
            let stallCause = try file.attemptWrite { (file) throws(StorageError) in
                hasMore = try file.runMaintenanceStep(isIdle: isIdle, isLongIdle: isLongIdle, on: executor)
            }
            // Force a checkpoint when freed pages should go back to the file system, since only a checkpoint shrinks the file.
            try file.checkpointIfDue(
                isWanted: isIdle && !file.compaction.hasFreeSpace || isLongIdle && !hasMore && file.compaction.hasReleasedPages)
            if truncatesWALWhenIdle && isLongIdle && !hasMore || isIdle && file.hasLongWAL { try file.truncateWAL() }
            // Drop any index that a person has added to the ledger. It has to happen here because the ledger stays open, unlike a table,
            // which drops such indexes when it reopens after another program's commit.
            if checksFiles, !isIdle { try ManualSchemaAdditions.drop(file.connection) }
            if isIdle, !hasMore { file.connection.releaseCache() }
            return hasMore && stallCause == nil
        }
        let backlogInterval = state.withLock { state in
            let commitTime = exchange(&state.commitTimeSinceMaintenance, with: .zero)
            if isLongIdle || isIdle && !state.diskSpace.hasFreeSpace { return Self.backlogIntervals.idle }
            let yielded = state.diskSpace.hasFreeSpace ? min(commitTime * Self.backlogDelayFactor, Self.maintenanceInterval) : .zero
            return max(Self.backlogIntervals.busy, yielded)
        }
        if let hasMore { scheduleMaintenance(hasMore ? backlogInterval : state.withLock { $0.maintenanceDelay }) }
    }
}
