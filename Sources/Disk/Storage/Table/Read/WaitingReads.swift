import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of reads that wait for their next time slice, for the disk, or for a view. The table alternates between them and its other
/// work.
struct WaitingReads {
    enum Blocker {
        case disk
        /// `LongReadViews` has reached its limit of views. No time slice is scheduled until a long read finishes.
        case longReads
    }

    /// The queued reads. Those before `startIndex` are already answered, and are removed in bulk later.
    private var reads: [(query: Query, time: ReadTime)] = []
    private var startIndex: Int = 0
    /// Whether another time slice is due for the reads, so that new reads have to join this queue.
    var isSlicePending: Bool = false
    /// What the first read waits for.
    var blocker: Blocker?
    var diskWait = DiskWait()

    var upcomingQueries: [Query] { reads[startIndex...].prefix(64).map(\.query) }
    var isEmpty: Bool { startIndex == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The next reads to answer together: those at the front that have the same read time, but no more than a time slice is likely to
    /// handle.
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
    /// The most pages that a read may touch without blocking. A larger read would repeat too much work at each attempt, so its thread
    /// blocks instead.
    static let pagesMax = 64
    /// For how many different pages a read may poll before its thread blocks instead.
    private static let waitsMax = 12
    /// How often a read polls for one page before its thread blocks instead. That takes about a second.
    private static let attemptsMax = 500

    private var pageOffset: Int64?
    private var waitCount = 0
    private var attemptCount = 0

    var isFirstAttempt: Bool { attemptCount == 0 }
    var delay: TimeSpan { TimeSpan(nanoseconds: 62_500 << min(attemptCount, 5)) }

    /// Records an attempt that has stopped at the page with this offset, or at none if the awaited page has arrived. Returns false if the
    /// read has polled often enough, and should block instead.
    mutating func recordAttempt(forPageAt page: Int64?) -> Bool {
        attemptCount = exchange(&pageOffset, with: page) == page && page != nil ? attemptCount + 1 : 0
        if isFirstAttempt { waitCount += 1 }
        return waitCount <= Self.waitsMax && attemptCount < Self.attemptsMax
    }
}

/// Counts a table's work, so that reads and entries get about equal time. One unit is the reading of one element, or half a microsecond. It
/// is a class so that reads, which can't mutate the rows, can still count.
final class TableEffort {
    private static let bytesPerUnit: Int = 2048
    private static let unitsPerWrite: Int = 32
    private static let scriptStepsPerUnit = 40

    /// The units of work so far. A time slice of reads sets it to minus its budget, and ends when it reaches 0.
    var units: Int = 0

    /// A read throws `TooMuchWork` when `units` exceeds this.
    var unitsMax: Int = .max
    /// Whether a range of elements has been read since the ends of a collection were last determined (`ElementEnds`).
    var hasReadRange: Bool = false

    func addRead(_ work: Int) throws(TooMuchWork) {
        units += work
        if units > unitsMax { throw TooMuchWork() }
    }

    func add(_ answer: Outcome) { units += 1 + answer.byteCount / Self.bytesPerUnit }

    func add(scriptSteps: Int) { units += scriptSteps / Self.scriptStepsPerUnit }

    /// Counts the work of `times` commands or written elements.
    func addWrite(times: Int = 1) { units += times * Self.unitsPerWrite }
}
