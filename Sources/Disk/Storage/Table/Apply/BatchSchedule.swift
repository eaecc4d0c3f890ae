import DecreePaxos

/// When a table writes its next batch, and how much it may hold in memory until then. A plain value: `AppliedTable` counts here what it applies.
///
/// A small batch is written after one interval, and any batch once writes stop, so that readers of the file soon see acknowledged writes. Under load
/// a batch costs a page for nearly each of its rows, until it holds many rows of each page: then a batch waits until memory is full, or for
/// `intervalsMax` intervals.
struct BatchSchedule {
    /// Applied and in no batch yet.
    private(set) var entryCount = 0
    /// The limits on entries count each command of a shared entry.
    private var commandCount = 0
    private var byteCount = 0
    /// Whether any of these entries may be a command.
    var hasCommands = false
    /// How many intervals have passed since the first change that no batch has taken.
    private var intervals = 0
    private var isIntervalRunning = false
    /// Nothing was applied during the last interval.
    private var isQuiet = false
    private var pauses = WritePauses()
    /// How many batches the present load has had.
    private var batchesOfLoad = 0
    private let stagger: Stagger
    /// How many intervals of the start-up period remain. During it nothing counts as quiet and no wait is staggered, so that the replayed
    /// entries are not written during elections. The first batch ends it, since no intervals pass while a table is idle.
    private var startIntervals: Int = 0
    private let limits: StorageLimits
    private let budget: WriteBudget
    /// The budget's share as of the last entry. Another thread must not change whether memory is full.
    private var budgetBytes: Int
    private var busyMark: WriteBudget.BusyMark?
    /// The budget's count as of the last entry, for the same reason.
    private var busyCount = 1
    /// For how many commands, or changed keys and elements, the disk has room if all replicas write at once.
    private var ownCapacity = Self.diskCapacityMin
    /// The same for the space that is far from the reserve. The busy replicas share it.
    private var spareCapacity = 0

    static let intervalsMax = 50
    private static let startIntervalsMax = 20
    private static let pagedBytesOfInterval: Int = 512 << 10
    private static let pagedIntervalsMax: Int = 20
    /// A batch with at most this many entries is written at the next interval, even if more arrive.
    private static let smallBatchEntriesMax = 16
    /// Behind more entries, a short pause is probably a slow commit under load. A batch would cause the next one.
    private static let pauseEntriesMax = 1024
    /// A start writes no more entries than these at a short pause. More would take the processors from the elections.
    private static let startEntriesMax = 8192
    private static let fillingKeysMax: UInt64 = 32_768
    /// A table counts as large if its keys exceed this number of full batches.
    private static let largeTableBatches = 6
    /// For a scattered delete SQLite may balance three pages of rows. It also changes a page in the indexes of keys and of TTLs.
    private static let diskBytesOfChange = UInt64(5 * DatabaseKind.pageBytes)
    private static let diskCapacityMin = 32
    /// A smaller batch rewrites about as many pages as a full one. So only a load that has lasted for so many batches gets one.
    private static let batchesBeforeStagger = 4

    init(node: NodeID, _ limits: StorageLimits, _ budget: WriteBudget) {
        stagger = Stagger(node: node)
        self.limits = limits
        self.budget = budget
        budgetBytes = budget.share
    }

    mutating func start(isReplaying: Bool) {
        startIntervals = isReplaying || isDirty ? Self.startIntervalsMax : 0
        hasCommands = isDirty
    }

    /// Whether there are applied changes that are in no batch yet.
    var isDirty: Bool { entryCount > 0 }

    mutating func applied(commandCount: Int, byteCount: Int) {
        self.commandCount += commandCount
        entryCount += 1
        pauses.recordWrite()
        self.byteCount += byteCount
        budgetBytes = budget.share
        if hasCommands, busyMark == nil { busyMark = WriteBudget.BusyMark(budget) }
        busyCount = budget.busyCount
    }

    mutating func batchIsWritten() { if !hasCommands { busyMark = nil } }

    /// A batch is one transaction, so one that outgrows the disk can never be written. On a full disk it has to fit into the reserve.
    /// All replicas of the node may write at once, and a write-ahead log keeps the space of a failed transaction.
    mutating func fit(freeBytes: UInt64?) {
        let free = freeBytes ?? .max
        let usable = max(free / 2, limits.reserve.batchBytesOnFullDisk) / UInt64(budget.replicaCount)
        ownCapacity = max(Int(usable / Self.diskBytesOfChange), Self.diskCapacityMin)
        spareCapacity = Int((free - min(free, limits.reserve.ampleFreeBytes)) / 2 / Self.diskBytesOfChange)
    }

    private var diskCapacity: Int { max(ownCapacity, spareCapacity / busyCount) }

    /// Deleting the elements of removed collections may change so many pages, beside those of the batch's own changes.
    var removalPagesMax: Int { 2 * diskCapacity }

    /// Whether memory is full until the next batch is taken.
    func isFull(keyCount: UInt64, changedCount: Int, valueBytes: Int, pagedBytes: Int) -> Bool {
        if max(commandCount, changedCount) >= diskCapacity { return true }
        // Paged strings may exceed the budget, or each small change of one would fill a batch.
        if max(byteCount, valueBytes - pagedBytes) >= budgetBytes { return true }
        if commandCount >= staggered(entriesMax(keyCount: keyCount)) { return true }
        return max(byteCount, valueBytes) >= staggered(limits.unwrittenBytesMax)
    }

    /// Half of the memory is kept for other commands while a batch is being written.
    func hasCapacityForSteps(valueBytes: Int) -> Bool { 2 * valueBytes < min(staggered(limits.unwrittenBytesMax), budgetBytes) }

    private func staggered(_ size: Int) -> Int { max(1, batchesOfLoad == Self.batchesBeforeStagger ? stagger.shorten(size) : size) }

    private var intervalsUnderLoad: Int {
        batchesOfLoad == 0 && startIntervals == 0 ? stagger.shorten(Self.intervalsMax) : Self.intervalsMax
    }

    /// In a table so large that hardly two rows of a batch share a page, a larger batch saves little, and costs every start. Its pages have to fit
    /// into the writer's cache with those of the indexes, or SQLite would write some twice.
    private func entriesMax(keyCount: UInt64) -> Int {
        let most = limits.unwrittenEntriesMax
        return keyCount > UInt64(Self.largeTableBatches * most) ? max(1, most / 5) : most
    }

    /// Enough intervals have passed for the next batch. A paged string is written whole, however little of it has changed. So the batch waits
    /// for further changes.
    func isDue(pagedBytes: Int, keyCount: UInt64, writtenKeyCount: UInt64) -> Bool {
        let isFilling = isFilling(from: writtenKeyCount, to: keyCount)
        let fitsPause = isFilling || commandCount <= (startIntervals > 0 ? Self.startEntriesMax : Self.pauseEntriesMax)
        if pauses.isPaused, pagedBytes < Self.pagedBytesOfInterval, fitsPause { return true }
        let isEarly = isQuiet || commandCount <= Self.smallBatchEntriesMax || isFilling
        return intervals >= (isEarly ? 1 : intervalsUnderLoad)
            && intervals >= min(pagedBytes / Self.pagedBytesOfInterval, Self.pagedIntervalsMax)
    }

    /// Whether the batch mostly adds keys, and grows the table by a quarter. New rows go to new pages, so waiting would save only the
    /// pages of the index. Since such batches grow with the table, they write the index no more than five times over. That is
    /// negligible only in a small table.
    private func isFilling(from before: UInt64, to now: UInt64) -> Bool {
        guard startIntervals == 0, now > before, now <= Self.fillingKeysMax else { return false }
        return now - before >= max(before / 4, UInt64(commandCount - commandCount / 8))
    }

    mutating func batchTaken() {
        let isTrickle = intervals > 0 && commandCount <= Self.smallBatchEntriesMax
        // All replicas see a load begin at the same moment, and would stay in step.
        batchesOfLoad = isQuiet || pauses.isPaused || isTrickle ? 0 : batchesOfLoad + 1
        pauses.recordBatch()
        startIntervals = 0
        hasCommands = false
        entryCount = 0
        commandCount = 0
        byteCount = 0
        intervals = 0
        isQuiet = false
    }

    /// Returns true if the caller has to start the interval's timer.
    mutating func beginsInterval() -> Bool {
        guard !isIntervalRunning, isDirty && (hasCommands || limits.writesWithoutCommands) || pauses.needsIdleInterval else { return false }
        pauses.beginInterval()
        isIntervalRunning = true
        return true
    }

    mutating func lookForPause() { pauses.look() }

    mutating func intervalsHavePassed(_ count: Int) {
        if limits.looksPerInterval > 1 { pauses.endInterval() }
        isIntervalRunning = false
        startIntervals = max(0, startIntervals - count)
        isQuiet = startIntervals == 0 && !pauses.hasWriteInInterval
        if isDirty { intervals += count }
    }

    /// The interval of the table that this one replaces keeps running.
    mutating func takesOver(from other: BatchSchedule) { isIntervalRunning = other.isIntervalRunning }
}
