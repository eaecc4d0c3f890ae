import DecreePaxos

/// Decides when a table writes its next batch, and how much it may hold in memory until then. It does no I/O: `AppliedTable` tells it what
/// is applied, and when an *interval*, one period of the table's write timer, has passed.
///
/// A small batch is written after one interval, and any batch once writes stop, so that readers of the file soon see acknowledged writes.
/// Under load, nearly each row of a batch costs a page write, unless the batch is so large that many rows share a page. So under load a
/// batch waits until memory is full, or for `intervalsMax` intervals.
struct BatchSchedule {
    /// The number of entries that are applied and in no batch yet.
    private(set) var entryCount = 0
    /// The number of commands in those entries. The limits apply to this count, since a shared entry holds several commands.
    private var commandCount = 0
    private var byteCount = 0
    /// Whether any unwritten entry may be a command, as opposed to a no-op or a configuration.
    var hasCommands = false
    /// How many intervals have passed since the first change that no batch has taken.
    private var elapsedIntervals = 0
    private var isIntervalRunning = false
    /// Whether the last interval has passed without a write.
    private var wasLastIntervalQuiet = false
    private var pauses = WritePauses()
    /// How many batches have been taken since writes last paused or slowed to a trickle.
    private var batchesUnderLoad = 0
    private let stagger: Stagger
    /// How many intervals of the start-up period remain. During it no interval counts as quiet and no wait is shortened, so that the
    /// replayed entries are not written during elections. The first batch ends the period, since an idle table runs no timer that could.
    private var startupIntervalsLeft: Int = 0
    private let limits: StorageLimits
    private let budget: WriteBudget
    /// A copy of `budget.share`, taken at the last entry, so that another thread can't change the result of `isFull` between two calls.
    private var budgetBytes: Int
    private var busyMark: WriteBudget.BusyMark?
    /// A copy of `budget.busyReplicaCount`, taken at the last entry for the same reason.
    private var busyReplicaCount = 1
    /// How many commands, or changed keys and elements, fit into the free disk space even if all replicas write at the same time.
    private var guaranteedDiskCapacity = Self.diskCapacityMin
    /// How many such changes fit into the free space well above the disk's reserve. The replicas that have unwritten commands share it.
    private var sharedDiskCapacity = 0

    static let intervalsMax = 50
    private static let startupIntervalsMax = 20
    /// A batch waits one interval for each this many bytes of paged strings, up to `pagedIntervalsMax` intervals.
    private static let pagedBytesPerInterval: Int = 512 << 10
    private static let pagedIntervalsMax: Int = 20
    /// A batch with at most this many entries is written at the next interval, even if more arrive.
    private static let smallBatchEntriesMax = 16
    /// A short pause triggers a batch only if it has at most this many commands. With more, the pause is probably a slow commit under load,
    /// and writing a batch would cause the next slow commit.
    private static let pauseCommandsMax = 1024
    /// The same limit during the start-up period. A larger batch would take processor time from the elections.
    private static let startupPauseCommandsMax = 8192
    /// `isFilling` applies only to tables with at most this many keys.
    private static let fillingKeysMax: UInt64 = 32_768
    /// A table counts as large if it has more keys than this many full batches would hold.
    private static let largeTableBatches = 6
    /// The disk space that one change may need at worst. For a scattered delete SQLite may balance three pages of rows, and it changes one
    /// page each in the indexes of keys and of TTLs.
    private static let diskBytesPerChange = UInt64(5 * DatabaseKind.pageBytes)
    private static let diskCapacityMin = 32
    /// Under load, one batch is made smaller to put the replicas out of step (`Stagger`). That batch rewrites about as many pages as a full
    /// one, so it comes only after the load has lasted for this many batches.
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
    /// On a full disk it has to fit into the reserve. The space is divided among all replicas of the node: they may write at the same time,
    /// and a write-ahead log keeps the space even of a failed transaction.
    mutating func fitToDisk(freeBytes: UInt64?) {
        let free = freeBytes ?? .max
        let usable = max(free / 2, limits.reserve.batchBytesOnFullDisk) / UInt64(budget.replicaCount)
        guaranteedDiskCapacity = max(Int(usable / Self.diskBytesPerChange), Self.diskCapacityMin)
        sharedDiskCapacity = Int((free - min(free, limits.reserve.ampleFreeBytes)) / 2 / Self.diskBytesPerChange)
    }

    private var diskCapacity: Int { max(guaranteedDiskCapacity, sharedDiskCapacity / busyReplicaCount) }

    /// How many pages a batch may change to delete the elements of removed collections, in addition to the pages of its own changes.
    var removalPagesMax: Int { 2 * diskCapacity }

    /// Whether the unwritten changes have reached a limit of memory or of disk space, so that a batch has to be taken before the next
    /// entry.
    func isFull(keyCount: UInt64, changedCount: Int, valueBytes: Int, pagedBytes: Int) -> Bool {
        if max(commandCount, changedCount) >= diskCapacity { return true }
        // Paged strings don't count against the memory budget. One may exceed it alone, and each small change would then fill a batch.
        if max(byteCount, valueBytes - pagedBytes) >= budgetBytes { return true }
        if commandCount >= staggered(entriesMax(keyCount: keyCount)) { return true }
        return max(byteCount, valueBytes) >= staggered(limits.unwrittenBytesMax)
    }

    /// Whether long commands may take another step while a batch is in flight. They get only half of the memory, so that other commands can
    /// go on.
    func hasCapacityForSteps(valueBytes: Int) -> Bool { 2 * valueBytes < min(staggered(limits.unwrittenBytesMax), budgetBytes) }

    private func staggered(_ size: Int) -> Int { max(1, batchesUnderLoad == Self.batchesBeforeStagger ? stagger.shorten(size) : size) }

    private var intervalsUnderLoad: Int {
        batchesUnderLoad == 0 && startupIntervalsLeft == 0 ? stagger.shorten(Self.intervalsMax) : Self.intervalsMax
    }

    /// Returns how many commands fill a batch. A large table gets smaller batches: hardly two of a batch's rows share a page there, so a
    /// larger one saves little, and lengthens the replay at every start. Its pages also have to fit into the writer's cache with those of
    /// the indexes, or SQLite would write some twice.
    private func entriesMax(keyCount: UInt64) -> Int {
        let most = limits.unwrittenEntriesMax
        return keyCount > UInt64(Self.largeTableBatches * most) ? max(1, most / 5) : most
    }

    /// Whether a pause in the writes, or the intervals that have passed, call for the next batch. A batch with paged strings waits longer
    /// for further changes, since such a string is written whole, however little of it has changed.
    func isDue(pagedBytes: Int, keyCount: UInt64, writtenKeyCount: UInt64) -> Bool {
        let isFilling = isFilling(from: writtenKeyCount, to: keyCount)
        let fitsPause = isFilling || commandCount <= (startupIntervalsLeft > 0 ? Self.startupPauseCommandsMax : Self.pauseCommandsMax)
        if pauses.isPaused, pagedBytes < Self.pagedBytesPerInterval, fitsPause { return true }
        let isEarly = wasLastIntervalQuiet || commandCount <= Self.smallBatchEntriesMax || isFilling
        return elapsedIntervals >= (isEarly ? 1 : intervalsUnderLoad)
            && elapsedIntervals >= min(pagedBytes / Self.pagedBytesPerInterval, Self.pagedIntervalsMax)
    }

    /// Whether the batch mostly adds keys, and grows a small table by a quarter. Such a batch is written early: new rows go to new pages,
    /// so waiting would save only pages of the index. Since these batches grow with the table, they write the index no more than five times
    /// over, which is negligible only in a small table.
    private func isFilling(from before: UInt64, to now: UInt64) -> Bool {
        guard startupIntervalsLeft == 0, now > before, now <= Self.fillingKeysMax else { return false }
        return now - before >= max(before / 4, UInt64(commandCount - commandCount / 8))
    }

    mutating func didTakeBatch() {
        let isTrickle = elapsedIntervals > 0 && commandCount <= Self.smallBatchEntriesMax
        // Count the batches of a lasting load, so that one can be staggered. All replicas see the load begin at the same moment, and would
        // otherwise write their batches in step.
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

    /// Begins an interval if one is needed and none is running. Returns true if it has; the caller then has to start the timer.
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

    /// Adopts the running interval of the table that this one replaces, so that no second timer is started.
    mutating func adoptInterval(from other: BatchSchedule) { isIntervalRunning = other.isIntervalRunning }
}
