import DecreePaxos

/// Decides when a table writes its next batch of changes to its file, and how large that batch may grow in memory. It does no I/O:
/// `AppliedTable` tells it what is applied, and when an *interval* of the periodic batch timer has passed.
///
/// A small batch is written after one interval, and any batch once writes stop, so that readers of the file soon see acknowledged writes.
/// Under load, nearly each row of a batch costs a page write, unless the batch is so large that many rows share a page. So under load a
/// batch waits until it reaches its size limit, or for `timerIntervalsPerBatchMax` intervals.
struct BatchSchedule {
    /// The number of entries that are applied and in no batch yet.
    private(set) var entryCount = 0
    /// The number of commands that are applied and in no batch yet. The size limits count commands, since one entry can hold several.
    private var commandCount = 0
    private var byteCount = 0
    /// Whether the entries that are in no batch yet may include a command, as opposed to only no-ops and configurations.
    var hasCommands = false
    /// How many intervals of the batch timer the oldest change has waited for its batch.
    private var elapsedIntervals = 0
    private var isIntervalRunning = false
    /// Whether the last interval of the batch timer has passed without a write.
    private var wasLastIntervalQuiet = false
    private var pauses = WritePauses()
    /// How many batches have been formed since writes last paused or slowed to a few in each timer interval.
    private var batchesUnderLoad = 0
    private let stagger: Stagger
    /// How many timer intervals of the startup period remain. In that period batches are put off, so that writing the replayed entries does
    /// not compete with the elections. The first batch ends the period early, since an idle table runs no timer that could count it down.
    private var startupIntervalsLeft: Int = 0
    private let limits: StorageLimits
    private let budget: WriteBudget
    /// This table's share of the node's memory for unwritten changes. It is copied from `nodeMemoryBudget` at each entry, so that another
    /// thread can't change the result of `isBatchFull` between two calls.
    private var budgetBytes: Int
    private var busyMark: WriteBudget.BusyMark?
    /// How many replicas of this node have unwritten commands. It is copied from `nodeMemoryBudget` at each entry, so that another thread
    /// can't change the result of `isBatchFull` between two calls.
    private var busyReplicaCount = 1
    /// How many changes (commands, or changed keys and elements) fit into the free disk space even if all replicas of the node write a
    /// batch at the same time.
    private var guaranteedDiskCapacity = Self.diskCapacityMin
    /// How many changes fit into the spare disk space, which is the free space beyond a safety margin. It is divided among the node's
    /// replicas that have unwritten commands.
    private var sharedDiskCapacity = 0

    static let intervalsMax = 50
    private static let startupIntervalsMax = 20
    /// A batch that changes long strings (`PagedString`) waits for further changes, since each such string is rewritten whole. It waits one
    /// timer interval per this many bytes of them, up to `longStringWaitIntervalsMax` intervals.
    private static let pagedBytesPerInterval: Int = 512 << 10
    private static let pagedIntervalsMax: Int = 20
    /// A batch with at most this many commands is written when the batch timer next fires, even if writes keep coming.
    private static let smallBatchEntriesMax = 16
    /// A short pause in the writes triggers a batch only if the batch has at most this many commands. With more, the pause is probably just
    /// a slow commit under load, and writing a batch would make the next commit slow too.
    private static let pauseCommandsMax = 1024
    /// Replaces `commandsToWriteAtPauseMax` just after startup. Writing a larger batch then would take CPU time from the elections.
    private static let startupPauseCommandsMax = 8192
    /// A fast-growing table gets its batches written early (`isSmallTableGrowingFast`) only while it has at most this many keys.
    private static let fillingKeysMax: UInt64 = 32_768
    /// A table counts as large, and gets smaller batches, if it has more keys than this many full batches would hold.
    private static let largeTableBatches = 6
    /// The disk space that one changed row needs at worst. To delete a row, SQLite may rebalance three pages of rows, and it changes one
    /// page each in the index of keys and in the index of expiry times.
    private static let diskBytesPerChange = UInt64(5 * DatabaseKind.pageBytes)
    private static let diskCapacityMin = 32
    /// Under load, each node shortens one batch by a different amount, so that replicas don't all write at the same time (`Stagger`). That
    /// batch costs about as many page writes as a full one, so it comes only after the load has lasted for this many batches.
    private static let batchesBeforeStagger = 4

    init(node: NodeID, _ limits: StorageLimits, _ budget: WriteBudget) {
        stagger = Stagger(node: node)
        self.limits = limits
        self.budget = budget
        budgetBytes = budget.shareBytes
    }

    mutating func start(isReplaying: Bool) {
        startupIntervalsLeft = isReplaying || isDirty ? Self.startupIntervalsMax : 0
        hasCommands = isDirty
    }

    /// Whether there are applied changes that are in no batch yet.
    var isDirty: Bool { entryCount > 0 }

    mutating func recordEntry(commandCount: Int, byteCount: Int) {
        self.commandCount += commandCount
        entryCount += 1
        pauses.recordWrite()
        self.byteCount += byteCount
        budgetBytes = budget.shareBytes
        if hasCommands, busyMark == nil { busyMark = WriteBudget.BusyMark(budget) }
        busyReplicaCount = budget.busyReplicaCount
    }

    mutating func didWriteBatch() { if !hasCommands { busyMark = nil } }

    /// Limits the size of a batch by the free disk space. A batch is one transaction, so one that outgrows the disk can never be written.
    /// On a full disk it has to fit into the space that deleting the node's reserve file frees. The space is divided among all replicas of
    /// the node: they may write at the same time, and a write-ahead log keeps the space even of a failed transaction.
    mutating func fitToDisk(freeBytes: UInt64?) {
        let free = freeBytes ?? .max
        let usable = max(free / 2, limits.reserve.batchBytesOnFullDisk) / UInt64(budget.replicaCount)
        guaranteedDiskCapacity = max(Int(usable / Self.diskBytesPerChange), Self.diskCapacityMin)
        sharedDiskCapacity = Int((free - min(free, limits.reserve.ampleFreeBytes)) / 2 / Self.diskBytesPerChange)
    }

    private var diskCapacity: Int { max(guaranteedDiskCapacity, sharedDiskCapacity / busyReplicaCount) }

    /// How many pages a batch may change to delete the elements of removed collections, in addition to the pages of its own changes.
    var removalPagesMax: Int { 2 * diskCapacity }

    /// Whether the next batch has reached a limit of memory or of disk space, so that it has to go to the writer before another entry is
    /// applied.
    func isFull(keyCount: UInt64, changedCount: Int, valueBytes: Int, pagedBytes: Int) -> Bool {
        if max(commandCount, changedCount) >= diskCapacity { return true }
        // Long strings (`PagedString`) don't count against the table's share of memory. A single one can exceed that share, and each small
        // change to it would then fill a batch.
        if max(byteCount, valueBytes - pagedBytes) >= budgetBytes { return true }
        if commandCount >= staggered(entriesMax(keyCount: keyCount)) { return true }
        return max(byteCount, valueBytes) >= staggered(limits.unwrittenBytesMax)
    }

    /// Whether there is memory for another step of a long command while the previous batch is being written. Such steps may fill only half
    /// of the next batch, so that other commands can still be applied.
    func hasCapacityForSteps(valueBytes: Int) -> Bool { 2 * valueBytes < min(staggered(limits.unwrittenBytesMax), budgetBytes) }

    private func staggered(_ size: Int) -> Int { max(1, batchesUnderLoad == Self.batchesBeforeStagger ? stagger.shorten(size) : size) }

    private var intervalsUnderLoad: Int {
        batchesUnderLoad == 0 && startupIntervalsLeft == 0 ? stagger.shorten(Self.intervalsMax) : Self.intervalsMax
    }

    /// Returns how many commands fill a batch. A large table gets smaller batches. Changed rows rarely share a page there, so a larger
    /// batch would save few page writes, and would lengthen the replay at every startup. Also, the batch's pages of rows and indexes have
    /// to fit into the writer's page cache, or SQLite would write some of them twice.
    private func entriesMax(keyCount: UInt64) -> Int {
        let most = limits.unwrittenEntriesMax
        return keyCount > UInt64(Self.largeTableBatches * most) ? max(1, most / 5) : most
    }

    /// Whether it is time to write the next batch, because writes have paused or enough timer intervals have passed. A batch with long
    /// strings (`PagedString`) waits longer for further changes, since such a string is written whole, however little of it has changed.
    func isDue(pagedBytes: Int, keyCount: UInt64, writtenKeyCount: UInt64) -> Bool {
        let isFilling = isFilling(from: writtenKeyCount, to: keyCount)
        let fitsPause = isFilling || commandCount <= (startupIntervalsLeft > 0 ? Self.startupPauseCommandsMax : Self.pauseCommandsMax)
        if pauses.isPaused, pagedBytes < Self.pagedBytesPerInterval, fitsPause { return true }
        let isEarly = wasLastIntervalQuiet || commandCount <= Self.smallBatchEntriesMax || isFilling
        return elapsedIntervals >= (isEarly ? 1 : intervalsUnderLoad)
            && elapsedIntervals >= min(pagedBytes / Self.pagedBytesPerInterval, Self.pagedIntervalsMax)
    }

    /// Whether the batch mostly adds keys, and grows a small table by at least a quarter. Such a batch is written early: new rows go to new
    /// pages, so waiting would save only writes of index pages. At that rate of growth the index is written at most five times over in all,
    /// which is negligible only in a small table.
    private func isFilling(from before: UInt64, to now: UInt64) -> Bool {
        guard startupIntervalsLeft == 0, now > before, now <= Self.fillingKeysMax else { return false }
        return now - before >= max(before / 4, UInt64(commandCount - commandCount / 8))
    }

    mutating func didTakeBatch() {
        let isTrickle = elapsedIntervals > 0 && commandCount <= Self.smallBatchEntriesMax
        // Count the batches of a lasting load, so that one of them can be shortened (`Stagger`). All replicas see the load begin at the
        // same moment, and would otherwise always write their batches at the same time.
        batchesUnderLoad = wasLastIntervalQuiet || pauses.isPaused || isTrickle ? 0 : batchesUnderLoad + 1
        pauses.recordBatch()
        startupIntervalsLeft = 0
        hasCommands = false
        entryCount = 0
        commandCount = 0
        byteCount = 0
        elapsedIntervals = 0
        wasLastIntervalQuiet = false
    }

    /// Marks the batch timer as running if it is needed and not running yet. Returns true in that case; the caller then has to start it.
    mutating func beginIntervalIfNeeded() -> Bool {
        guard !isIntervalRunning, isDirty && (hasCommands || limits.writesBatchesWithoutCommands) || pauses.needsIdleInterval else {
            return false
        }
        pauses.beginInterval()
        isIntervalRunning = true
        return true
    }

    mutating func checkForPause() { pauses.checkForPause() }

    mutating func endIntervals(_ count: Int) {
        if limits.pauseChecksPerInterval > 1 { pauses.endInterval() }
        isIntervalRunning = false
        startupIntervalsLeft = max(0, startupIntervalsLeft - count)
        wasLastIntervalQuiet = startupIntervalsLeft == 0 && !pauses.hasWriteInInterval
        if isDirty { elapsedIntervals += count }
    }

    /// Takes over the running batch timer of the table that this one replaces, so that no second timer is started.
    mutating func adoptInterval(from other: BatchSchedule) { isIntervalRunning = other.isIntervalRunning }
}
