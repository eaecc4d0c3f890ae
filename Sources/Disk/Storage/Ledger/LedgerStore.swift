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
        var waiting: Deque<Request> = []
        var reports = StallReports()
        var diskSpace: DiskSpace
        /// The replica's table. The log can drop entries only once the table has made them durable, so a full disk asks it to do that.
        weak var table: (any LedgerDependent)?
        /// Whether anything was committed since the last maintenance run.
        var hasCommitted = false
        /// The total duration of the commits since the last maintenance run.
        var commitTime = TimeSpan.zero
        var wantedExtraBytes = 0
        var maintenanceRuns = 0
        /// The number of the maintenance run that was scheduled last. A timer with an older number does nothing.
        var scheduledRun = 0
        /// The time to the next maintenance run.
        var pause = LedgerStore.interval
    }

    let path: String
    private let executor: any StorageExecutor
    let handlers: StorageHandlers
    let fileSystem: any StorageFileSystem
    private let file: GuardedFile<LedgerFile>
    private let truncatesWAL: Bool
    private let watch: Mutex<FileWatch>
    private let state: Mutex<State>
    private let times = Mutex(DurationHistogram())

    /// How often the store runs maintenance, and checks the free disk space.
    private static let interval = TimeSpan.milliseconds(250)
    /// While nothing is committed, the delay between maintenance runs doubles up to this limit.
    private static let intervalMax = TimeSpan.milliseconds(4000)
    /// The delays between maintenance runs while work is left over. `idle` applies once several runs have seen no commit, or on a full disk
    /// once one run has.
    private static let backlogIntervals = (busy: TimeSpan.milliseconds(20), idle: TimeSpan.milliseconds(1))
    /// While maintenance has work left over, it waits this multiple of the time that commits took since its last run, up to
    /// `maintenanceInterval`. So it backs off while commits take more than an eighth of the time: each step would delay them, and a busy
    /// log soon needs its free pages again.
    private static let delayPerCommitTime: Int64 = 8
    /// Once in this many maintenance runs, the store checks that the files were not deleted or replaced. If the disk is full, it then also
    /// asks the table to write what it can.
    private static let runsBetweenFileChecks = 4
    private static let retryInterval = TimeSpan.milliseconds(Int64(Database.busySliceMilliseconds))

    init(
        _ file: consuming sending LedgerFile, nodeDirectory: String, environment: StorageEnvironment, executor: any StorageExecutor,
        handlers: StorageHandlers
    ) {
        path = file.path
        self.executor = executor
        self.handlers = handlers
        fileSystem = environment.fileSystem
        truncatesWAL = environment.limits.idlePassesMax != nil
        watch = Mutex(FileWatch(path: file.path, environment.fileSystem))
        state = Mutex(State(diskSpace: DiskSpace(directory: nodeDirectory, environment)))
        self.file = GuardedFile(file, failed: handlers.failed)
        scheduleMaintenance(Self.interval)
    }

    func attach(_ table: some LedgerDependent) { state.withLock { $0.table = table } }

    package func commit(_ write: LedgerWrite) { executor.enqueue { [self] in take(.commit(write)) } }

    package func read(_ request: LedgerRead) { executor.enqueue { [self] in take(.read(request)) } }

    package func compact(upTo: Slot, durableUpTo: Slot) {
        executor.enqueue { [self] in
            _ = file.perform { (file) throws(StorageError) in file.compaction.want(upTo: upTo, durableUpTo: durableUpTo) }
        }
    }

    package func extendLog(byBytes count: Int) { state.withLock { $0.wantedExtraBytes = count } }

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
    package var commitTimes: DurationHistogram { times.withLock { $0 } }

    /// The latest report about the blocked write, or nil if no write is blocked.
    package var stall: StorageStall? { state.withLock { $0.reports.stall } }

    /// Closes the file after all earlier work. A write that still waits is dropped without an answer.
    package func close() {
        file.beginClosing()
        executor.enqueue { [self] in
            file.close()
            state.withLock { $0.waiting = [] }
        }
    }

    private func take(_ request: Request) {
        executor.assertOwnedByCaller()
        let mustWait = state.withLock { state in
            if !state.waiting.isEmpty { state.waiting.append(request) }
            return !state.waiting.isEmpty
        }
        if !mustWait, !tryPerform(request) {
            state.withLock { state in
                state.waiting.append(request)
                state.reports = StallReports()
            }
            tryAgainLater()
        }
    }

    private func tryAgainLater() {
        executor.enqueue(after: Self.retryInterval) { [weak self] in
            guard let self, !file.isClosing else { return }
            while let request = state.withLock({ $0.waiting.first }) {
                guard tryPerform(request) else { return tryAgainLater() }
                state.withLock { state in
                    state.waiting.removeFirst()
                    state.reports = StallReports()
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
            let served = file.perform { (file) throws(StorageError) in try file.serve(request) }
            if let served {
                if let notice = served.notice { handlers.noticed(notice) }
                handlers.completed(.ledgerEntries(request, served.rows))
            }
            return true
        }
    }

    private func tryCommit(_ write: LedgerWrite) -> Bool {
        var result: StallCause??
        let time: TimeSpan = executor.measure { result = file.perform { (file) throws(StorageError) in try file.commit(write) } }
        guard let stallCause = result else { return true }
        if stallCause == nil { times.withLock { $0.add(nanoseconds: time.nanoseconds) } }
        if let stallCause {
            reportStall(stallCause)
            // On a full disk, retry immediately: `reportStall` may just have freed space by deleting the reserve.
            guard stallCause == .diskFull, file.perform({ (file) throws(StorageError) in try file.commit(write) }) == .some(nil) else {
                return false
            }
        }
        noteCommit(taking: time)
        handlers.completed(.ledgerCommitted(SyncReceipt(committed: write, within: time)))
        // The checkpoint comes after the answer, so that the replica continues while pages are copied.
        _ = file.perform { (file) throws(StorageError) in try file.checkpointIfDue() }
        return true
    }

    private func reportStall(_ stallCause: StallCause) {
        if stallCause == .diskFull { state.withLock { $0.diskSpace }.snapshots.deleteIdle() }
        let (milliseconds, hasFreeSpace) = state.withLock { state in
            (state.reports.waited(), stallCause == .diskFull ? state.diskSpace.noteDiskFull() : nil)
        }
        if let hasFreeSpace { tell(hasFreeSpace: hasFreeSpace) }
        guard let milliseconds else { return }
        let named = stallCause.named { fileSystem.lockHolders(of: path) }
        let stall = StorageStall(path: path, milliseconds: milliseconds, stallCause: named)
        state.withLock { $0.reports.stall = stall }
        handlers.stalled(stall)
    }

    private func tell(hasFreeSpace: Bool) {
        handlers.completed(.freeSpaceChanged(hasFreeSpace: hasFreeSpace))
        _ = file.perform { (file) throws(StorageError) in file.compaction.hasFreeSpace = hasFreeSpace }
        let change = hasFreeSpace ? "has room again" : "has less room than its reserve: until there is more, only deletes are accepted"
        handlers.noticed("the disk of \(path) \(change)")
        if !hasFreeSpace { state.withLock { $0.table }?.makeDurable() }
    }

    private func noteCommit(taking time: TimeSpan) {
        let wasLong = state.withLock { state in
            state.hasCommitted = true
            state.commitTime = state.commitTime + time
            guard state.pause > Self.interval else { return false }
            state.pause = Self.interval
            // The ledger has been idle, so its files may have been deleted unnoticed. Make the next maintenance run check them.
            state.maintenanceRuns = Self.runsBetweenFileChecks - 1
            return true
        }
        if wasLong { scheduleMaintenance(Self.interval) }
    }

    /// Schedules the next maintenance run, and cancels the one that was scheduled before.
    private func scheduleMaintenance(_ delay: TimeSpan) {
        let number = state.withLock { state in
            state.scheduledRun += 1
            return state.scheduledRun
        }
        executor.enqueue(after: delay) { [weak self] in
            guard let self, state.withLock({ $0.scheduledRun }) == number else { return }
            runMaintenance()
        }
    }

    /// Checks the free space and the files, does one small step of compaction, and schedules the next run. It runs even while a write is
    /// blocked.
    private func runMaintenance() {
        executor.assertOwnedByCaller()
        let free: UInt64? = state.withLock { $0.diskSpace }.measure()
        let (isIdle, isLongIdle, checksFiles, hasFreeSpace, crowded) = state.withLock { state in
            defer { state.hasCommitted = false }
            state.maintenanceRuns += 1
            let checksFiles = state.maintenanceRuns.isMultiple(of: Self.runsBetweenFileChecks) || state.pause > Self.interval
            let hasFreeSpace = state.diskSpace.check(free: free)
            let isLongIdle = !state.hasCommitted && state.pause == Self.intervalMax
            let isLonger = !state.hasCommitted && state.diskSpace.hasFreeSpace
            state.pause = isLonger ? min(state.pause + state.pause, Self.intervalMax) : Self.interval
            return (
                !state.hasCommitted, isLongIdle, checksFiles, hasFreeSpace, checksFiles && !state.diskSpace.hasFreeSpace ? state.table : nil
            )
        }
        if let hasFreeSpace { tell(hasFreeSpace: hasFreeSpace) }
        crowded?.makeDurable()
        // Check for the mark of `decree verify` from here, since an idle table's own timers may sleep for minutes.
        if checksFiles { state.withLock { $0.table }?.lookForSuspectMark() }
        let extraBytes: Int = state.withLock { $0.diskSpace.hasFreeSpace ? min($0.wantedExtraBytes, Int(clamping: (free ?? 0) / 4)) : 0 }
        let hasMore = file.perform { (file) throws(StorageError) in
            file.compaction.extraBytes = extraBytes
            if checksFiles { try watch.withLock { (watch) throws(StorageError) in try watch.check(file.connection) } }
            var hasMore = false
            // If a lock, a reader or a full disk blocks this step, the next run retries it.
            let stallCause = try file.attempt { (file) throws(StorageError) in
                hasMore = try file.maintain(isIdle: isIdle, isLongIdle: isLongIdle, on: executor)
            }
            // Force a checkpoint when freed pages should go back to the file system, since only a checkpoint shrinks the file.
            try file.checkpointIfDue(
                isWanted: isIdle && !file.compaction.hasFreeSpace || isLongIdle && !hasMore && file.compaction.hasReleasedPages)
            if truncatesWAL && isLongIdle && !hasMore || isIdle && file.hasLongWAL { try file.truncateWAL() }
            // Drop any index that a person has added. A table does that when it reopens after another program's commit, but a ledger never
            // reopens.
            if checksFiles, !isIdle { try Additions.drop(file.connection) }
            if isIdle, !hasMore { file.connection.releaseCache() }
            return hasMore && stallCause == nil
        }
        let backlogInterval = state.withLock { state in
            let commitTime = exchange(&state.commitTime, with: .zero)
            if isLongIdle || isIdle && !state.diskSpace.hasFreeSpace { return Self.backlogIntervals.idle }
            let yielded = state.diskSpace.hasFreeSpace ? min(commitTime * Self.delayPerCommitTime, Self.interval) : .zero
            return max(Self.backlogIntervals.busy, yielded)
        }
        if let hasMore { scheduleMaintenance(hasMore ? backlogInterval : state.withLock { $0.pause }) }
    }
}
