import DecreePaxos

/// Decides when a table writes its next batch of changes to its file, and how large that batch may grow in memory. It does no I/O:
/// `AppliedTable` tells it what is applied, and when an *interval* of the periodic batch timer has passed.
///
/// A small batch is written after one interval, and any batch once writes stop, so that readers of the file soon see acknowledged writes.
/// Under load, nearly each row of a batch costs a page write, unless the batch is so large that many rows share a page. So under load a
/// batch waits until it reaches its size limit, or for `timerIntervalsPerBatchMax` intervals.
struct BatchSchedule {
    /// The number of applied entries that are not part of any batch yet.
    private(set) var unbatchedEntryCount = 0
    /// The number of commands that are applied and in no batch yet. The size limits count commands, since one entry can hold several.
    private var unbatchedCommandCount = 0
    private var unbatchedEntryBytes = 0
    /// Whether the entries that are not part of any batch yet may include a command, as opposed to only no-ops and configurations.
    var hasUnbatchedCommands = false
    /// How many intervals of the batch timer the oldest change has waited for its batch.
    private var timerIntervalsWaited = 0
    private var isTimerRunning = false
    /// Whether the last interval of the batch timer has passed without a write.
    private var hadNoWriteInLastInterval = false
    private var writePauseDetector = WritePauseDetector()
    /// The number of batches formed under sustained load. It is reset when writes pause, or slow to a few per timer interval.
    private var consecutiveBatchesUnderLoad = 0
    private let staggerAmongReplicas: MaintenanceStagger
    /// The number of timer intervals left in the startup period, during which batches are postponed so as not to compete with elections for
    /// the CPU. The first batch ends the period early, since an idle table has no running timer that could count it down.
    private var startupTimerIntervalsLeft: Int = 0
    private let limits: StorageLimits
    private let nodeMemoryBudget: WriteMemoryBudget
    /// This table's share of the node's memory for unwritten changes. It is copied from `nodeMemoryBudget` at each entry, so that another
    /// thread can't change the result of `isBatchFull` between two calls.
    private var unwrittenBytesMax: Int
    private var dirtyReplicaToken: WriteMemoryBudget.DirtyReplicaToken?
    /// How many replicas of this node have unwritten commands. It is copied from `nodeMemoryBudget` at each entry, so that another thread
    /// can't change the result of `isBatchFull` between two calls.
    private var dirtyReplicaCountOnNode = 1
    /// How many changes (commands, or changed keys and elements) fit into the free disk space even if all replicas of the node write a
    /// batch at the same time.
    private var guaranteedChangesPerBatch = Self.changesPerBatchFloor
    /// The spare disk space (free space beyond a safety margin), expressed as the number of row changes that fit into it. It is shared
    /// among the node's replicas that have unwritten commands.
    private var spareDiskSpaceInChanges = 0

    static let timerIntervalsPerBatchMax = 50
    private static let startupTimerIntervalCount = 20
    /// A batch is delayed by one timer interval per this many bytes of changed long strings (`PagedString`), up to
    /// `pagedStringDelayIntervalsMax` intervals. Such a string is rewritten whole, so it pays to collect more changes to it first.
    private static let pagedBytesPerIntervalOfDelay: Int = 512 << 10
    private static let pagedStringDelayIntervalsMax: Int = 20
    /// A batch with at most this many commands is written when the batch timer next fires, even if writes keep coming.
    private static let smallBatchCommandsMax = 16
    /// A short pause in the writes triggers a batch only if the batch has at most this many commands. With more, the pause is probably just
    /// a slow commit under load, and writing a batch would make the next commit slow too.
    private static let pauseTriggeredCommandsMax = 1024
    /// The value used instead of `pauseTriggeredCommandsMax` just after startup, when a larger batch would take CPU time from elections.
    private static let startupPauseTriggeredCommandsMax = 8192
    /// The most keys that a table may have to count as small in `isSmallTableGrowingFast`, which makes it write batches early.
    private static let smallTableKeysMax: UInt64 = 32_768
    /// A table counts as large, and gets smaller batches, if it has more keys than this many full batches would hold.
    private static let largeTableThresholdInBatches = 6
    /// The disk space that one changed row needs at worst. To delete a row, SQLite may rebalance three pages of rows, and it changes one
    /// page each in the index of keys and in the index of expiry times.
    private static let diskBytesPerRowChangeMax = UInt64(5 * DatabaseKind.pageBytes)
    private static let changesPerBatchFloor = 32
    /// The number of batches under sustained load after which a node shortens one batch, so that replicas stop writing at the same moments
    /// (`MaintenanceStagger`). It is not done sooner because the short batch costs about as many page writes as a full one.
    private static let batchesBeforeStaggering = 4

    init(node: NodeID, _ limits: StorageLimits, _ budget: WriteMemoryBudget) {
        staggerAmongReplicas = MaintenanceStagger(node: node)
        self.limits = limits
        self.nodeMemoryBudget = budget
        unwrittenBytesMax = budget.bytesPerReplica
    }

    mutating func beginStartupPeriod(isReplaying: Bool) {
        startupTimerIntervalsLeft = isReplaying || hasUnbatchedEntries ? Self.startupTimerIntervalCount : 0
        hasUnbatchedCommands = hasUnbatchedEntries
    }

    var hasUnbatchedEntries: Bool { unbatchedEntryCount > 0 }

    mutating func recordAppliedEntry(commandCount: Int, byteCount: Int) {
        self.unbatchedCommandCount += commandCount
        unbatchedEntryCount += 1
        writePauseDetector.recordWrite()
        self.unbatchedEntryBytes += byteCount
        unwrittenBytesMax = nodeMemoryBudget.bytesPerReplica
        if hasUnbatchedCommands, dirtyReplicaToken == nil {
            dirtyReplicaToken = WriteMemoryBudget.DirtyReplicaToken(nodeMemoryBudget)
        }
        dirtyReplicaCountOnNode = nodeMemoryBudget.dirtyReplicaCount
    }

    mutating func didWriteBatch() { if !hasUnbatchedCommands { dirtyReplicaToken = nil } }

    /// Limits the size of a batch by the free disk space. A batch is one transaction, so one that outgrows the disk can never be written.
    /// On a full disk it has to fit into the space that deleting the node's reserve file frees. The space is divided among all replicas of
    /// the node, since they may write at the same time.
    mutating func limitBatchToDiskSpace(freeBytes: UInt64?) {
        let free = freeBytes ?? .max
        guaranteedChangesPerBatch = Self.guaranteedDiskQuota(freeBytes: free, limits, nodeMemoryBudget)
        spareDiskSpaceInChanges = Int((free - min(free, limits.diskReserve.lowSpaceThresholdBytes)) / 2 / Self.diskBytesPerRowChangeMax)
    }

    /// Returns the most changes per batch that fit on the disk even if all replicas of the node write a batch at the same time.
    static func guaranteedDiskQuota(freeBytes free: UInt64, _ limits: StorageLimits, _ nodeMemoryBudget: WriteMemoryBudget) -> Int {
        let usable = max(free / 2, limits.diskReserve.batchBudgetBytesOnFullDisk) / UInt64(nodeMemoryBudget.replicaCount)
        return max(Int(usable / Self.diskBytesPerRowChangeMax), Self.changesPerBatchFloor)
    }

    private var changesPerBatchMax: Int { max(guaranteedChangesPerBatch, spareDiskSpaceInChanges / dirtyReplicaCountOnNode) }

    /// How many pages a batch may change to delete the elements of removed collections, in addition to the pages of its own changes.
    var elementDeletionPageBudget: Int { 2 * changesPerBatchMax }

    /// Whether the next batch has reached a limit of memory or of disk space, so that it has to go to the writer before another entry is
    /// applied.
    func isBatchFull(keyCount: UInt64, changedCount: Int, valueBytes: Int, pagedBytes: Int) -> Bool {
        if max(unbatchedCommandCount, changedCount) >= changesPerBatchMax { return true }
        // Long strings (`PagedString`) don't count against the table's share of memory. A single one can exceed that share, and each small
        // change to it would then fill a batch.
        if max(unbatchedEntryBytes, valueBytes - pagedBytes) >= unwrittenBytesMax { return true }
        if unbatchedCommandCount >= staggeredSizeLimit(commandsPerBatchMax(keyCount: keyCount)) { return true }
        return max(unbatchedEntryBytes, valueBytes) >= staggeredSizeLimit(limits.bytesPerBatchMax)
    }

    /// Whether there is memory for the next step of a multi-step command while the previous batch is being written. Such steps may fill
    /// only half of the next batch, so that other commands can still be applied.
    func hasMemoryForLongCommandStep(valueBytes: Int) -> Bool {
        2 * valueBytes < min(staggeredSizeLimit(limits.bytesPerBatchMax), unwrittenBytesMax)
    }

    private func staggeredSizeLimit(_ size: Int) -> Int {
        max(1, consecutiveBatchesUnderLoad == Self.batchesBeforeStaggering ? staggerAmongReplicas.staggeredThreshold(size) : size)
    }

    private var timerIntervalsToWaitUnderLoad: Int {
        consecutiveBatchesUnderLoad == 0 && startupTimerIntervalsLeft == 0
            ? staggerAmongReplicas.staggeredThreshold(Self.timerIntervalsPerBatchMax) : Self.timerIntervalsPerBatchMax
    }

    /// Returns the most commands in one batch. The limit is lower for a large table, where changed rows rarely share a page: a larger batch
    /// would save few page writes, but lengthen the replay at startup. Also, the pages that a batch changes have to fit into the writer's
    /// page cache, or SQLite would write some of them twice.
    private func commandsPerBatchMax(keyCount: UInt64) -> Int {
        let most = limits.entriesPerBatchMax
        return keyCount > UInt64(Self.largeTableThresholdInBatches * most) ? max(1, most / 5) : most
    }

    /// Whether it is time to write the next batch, because writes have paused or enough timer intervals have passed. A batch with long
    /// strings (`PagedString`) waits longer for further changes, since such a string is written whole, however little of it has changed.
    func isBatchDue(pagedBytes: Int, keyCount: UInt64, writtenKeyCount: UInt64) -> Bool {
        let isFilling = isSmallTableGrowingFast(from: writtenKeyCount, to: keyCount)
        let fitsPause =
            isFilling
            || unbatchedCommandCount
                <= (startupTimerIntervalsLeft > 0 ? Self.startupPauseTriggeredCommandsMax : Self.pauseTriggeredCommandsMax)
        if writePauseDetector.haveWritesPaused, pagedBytes < Self.pagedBytesPerIntervalOfDelay, fitsPause { return true }
        let isEarly = hadNoWriteInLastInterval || unbatchedCommandCount <= Self.smallBatchCommandsMax || isFilling
        return timerIntervalsWaited >= (isEarly ? 1 : timerIntervalsToWaitUnderLoad)
            && timerIntervalsWaited >= min(pagedBytes / Self.pagedBytesPerIntervalOfDelay, Self.pagedStringDelayIntervalsMax)
    }

    /// Whether the batch mostly adds keys, and grows a small table by at least a quarter. Such a batch is written early, since new rows go
    /// to new pages and waiting would save only writes of index pages. The cost is that the index is written up to five times in total,
    /// which is negligible only in a small table.
    private func isSmallTableGrowingFast(from before: UInt64, to now: UInt64) -> Bool {
        guard startupTimerIntervalsLeft == 0, now > before, now <= Self.smallTableKeysMax else { return false }
        return now - before >= max(before / 4, UInt64(unbatchedCommandCount - unbatchedCommandCount / 8))
    }

    mutating func didTakeBatch() {
        let isTrickle = timerIntervalsWaited > 0 && unbatchedCommandCount <= Self.smallBatchCommandsMax
        // Count consecutive batches under load, so that one of them can be shortened (`MaintenanceStagger`). The load begins at the same
        // moment on all replicas, so they would otherwise always write their batches simultaneously.
        consecutiveBatchesUnderLoad =
            hadNoWriteInLastInterval || writePauseDetector.haveWritesPaused || isTrickle ? 0 : consecutiveBatchesUnderLoad + 1
        writePauseDetector.recordBatchWrite()
        startupTimerIntervalsLeft = 0
        hasUnbatchedCommands = false
        unbatchedEntryCount = 0
        unbatchedCommandCount = 0
        unbatchedEntryBytes = 0
        timerIntervalsWaited = 0
        hadNoWriteInLastInterval = false
    }

    /// Marks the batch timer as running if it is needed and not running yet. Returns true in that case; the caller then has to start it.
    mutating func claimTimerStart() -> Bool {
        guard !isTimerRunning,
            hasUnbatchedEntries && (hasUnbatchedCommands || limits.flushesTableForNoOpEntries) || writePauseDetector.needsTimerWhileIdle
        else {
            return false
        }
        writePauseDetector.beginTimerInterval()
        isTimerRunning = true
        return true
    }

    mutating func checkForPauseInWrites() { writePauseDetector.checkForPause() }

    mutating func recordElapsedTimerIntervals(_ count: Int) {
        if limits.writePauseChecksPerBatchDelay > 1 { writePauseDetector.endTimerInterval() }
        isTimerRunning = false
        startupTimerIntervalsLeft = max(0, startupTimerIntervalsLeft - count)
        hadNoWriteInLastInterval = startupTimerIntervalsLeft == 0 && !writePauseDetector.sawWriteInCurrentInterval
        if hasUnbatchedEntries { timerIntervalsWaited += count }
    }

    /// Takes over the running batch timer of the table that this one replaces, so that no second timer is started.
    mutating func adoptRunningTimer(from other: BatchSchedule) { isTimerRunning = other.isTimerRunning }
}
