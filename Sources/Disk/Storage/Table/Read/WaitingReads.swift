import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of reads that the table could not answer yet. They wait because reads have used up their time slice, because a page has to
/// come from the disk, or because too many long reads are running. The table alternates between them and its other work.
struct WaitingReads {
    enum Blocker {
        case disk
        /// `LongReadViews` has reached its limit of open views. The queue does not move until a running long read finishes.
        case longReads
    }

    /// The queued reads. Those before `firstUnansweredIndex` are already answered, and are removed in bulk later.
    private var reads: [(query: Query, time: ReadTime)] = []
    private var startIndex: Int = 0
    /// Whether reads are waiting for their next turn on the table's thread. New reads then have to queue behind them.
    var isSlicePending: Bool = false
    /// What the first queued read waits for, or nil if it waits only for its turn.
    var blocker: Blocker?
    var diskWait = DiskWait()

    var upcomingQueries: [Query] { reads[startIndex...].prefix(64).map(\.query) }
    var isEmpty: Bool { startIndex == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The next reads to answer together: those at the front of the queue that have the same `ReadTime`. Their number is limited to about
    /// what fits into one time slice.
    var nextGroup: (queries: [Query], time: ReadTime)? {
        guard !isEmpty else { return nil }
        let time = reads[startIndex].time
        return (reads[startIndex...].prefix(AppliedTable.inlineCountMax).prefix { $0.time == time }.map(\.query), time)
    }

    mutating func removeFirst(_ count: Int) {
        invariant(startIndex + count <= reads.count, "only reads that wait are removed")
        startIndex += count
        guard 2 * startIndex >= reads.count else { return }
        reads.removeFirst(startIndex)
        startIndex = 0
    }

    /// Drops the oldest reads until at most `count` remain, and returns how many it has dropped.
    mutating func drop(keeping count: Int) -> Int {
        let droppedCount = max(0, reads.count - startIndex - count)
        removeFirst(droppedCount)
        return droppedCount
    }
}

/// The backoff of a read that polls for a page from the disk. It has to poll, since nothing signals the page's arrival.
struct DiskWait {
    /// The most pages that a read is allowed to touch in non-blocking mode. The read starts over after each missing page, so a larger one
    /// would repeat too much work. It blocks its thread instead.
    static let pagesMax = 64
    /// The most different pages for which one read polls. After that it blocks its thread instead.
    private static let waitsMax = 12
    /// The most times that a read polls for the same page, which takes about a second. After that it blocks its thread instead.
    private static let attemptsMax = 500

    private var pageOffset: Int64?
    private var waitCount = 0
    private var attemptCount = 0

    var isFirstAttempt: Bool { attemptCount == 0 }
    var delay: TimeSpan { TimeSpan(nanoseconds: 62_500 << min(attemptCount, 5)) }

    /// Records one poll. `page` is the file offset of the page that the read still lacks, or nil if the awaited page has arrived. Returns
    /// false if the read has polled too often, and should block its thread instead.
    mutating func recordAttempt(forPageAt page: Int64?) -> Bool {
        attemptCount = exchange(&pageOffset, with: page) == page && page != nil ? attemptCount + 1 : 0
        if isFirstAttempt { waitCount += 1 }
        return waitCount <= Self.waitsMax && attemptCount < Self.attemptsMax
    }
}

/// Estimates the CPU time that a table spends, so that reads and applied entries get about equal shares. One cost unit is the reading of
/// one element, or half a microsecond. It is a class so that reads, which can't mutate the rows, can still add their cost.
final class TableEffort {
    private static let bytesPerUnit: Int = 2048
    private static let unitsPerWrite: Int = 32
    private static let scriptStepsPerUnit = 40

    /// The cost so far. When reads get their turn, it is set to minus their budget, and their turn ends when it reaches 0.
    var units: Int = 0

    /// A read throws `TooMuchWork` when `costUnits` exceeds this, and then moves to another thread.
    var unitsMax: Int = .max
    /// Whether a range of elements has been read since `SubkeyBoundsCache` was last refreshed. Only then is another refresh urgent, since
    /// only range reads gain from it.
    var hasReadRange: Bool = false

    func addRead(_ work: Int) throws(TooMuchWork) {
        units += work
        if units > unitsMax { throw TooMuchWork() }
    }

    func add(_ answer: Outcome) { units += 1 + answer.byteCount / Self.bytesPerUnit }

    func add(scriptSteps: Int) { units += scriptSteps / Self.scriptStepsPerUnit }

    /// Adds the cost of applying `times` commands, or of writing that many elements.
    func addWrite(times: Int = 1) { units += times * Self.unitsPerWrite }
}
