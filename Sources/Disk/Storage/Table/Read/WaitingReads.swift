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
    private var start: Int = 0
    /// Whether another time slice is due for the reads, so that new reads have to join this queue.
    var isPlanned: Bool = false
    /// What the first read waits for.
    var blocker: Blocker?
    var diskWait = DiskWait()

    var upcoming: [Query] { reads[start...].prefix(64).map(\.query) }
    var isEmpty: Bool { start == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The next reads to answer together: those at the front that have the same read time, but no more than a time slice is likely to
    /// handle.
    var first: (queries: [Query], time: ReadTime)? {
        guard !isEmpty else { return nil }
        let time = reads[start].time
        return (reads[start...].prefix(AppliedTable.inlineCountMax).prefix { $0.time == time }.map(\.query), time)
    }

    mutating func removeFirst(_ count: Int) {
        invariant(start + count <= reads.count, "only reads that wait are removed")
        start += count
        guard 2 * start >= reads.count else { return }
        reads.removeFirst(start)
        start = 0
    }

    /// Drops the oldest reads until at most `count` remain, and returns how many it has dropped.
    mutating func drop(keeping count: Int) -> Int {
        let droppedCount = max(0, reads.count - start - count)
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

    private var offset: Int64?
    private var waitCount = 0
    private var attemptCount = 0

    var isNew: Bool { attemptCount == 0 }
    var delay: TimeSpan { TimeSpan(nanoseconds: 62_500 << min(attemptCount, 5)) }

    /// Records an attempt that has stopped at the page with this offset, or at none if the awaited page has arrived. Returns false if the
    /// read has polled often enough, and should block instead.
    mutating func extend(forPageAt page: Int64?) -> Bool {
        attemptCount = exchange(&offset, with: page) == page && page != nil ? attemptCount + 1 : 0
        if isNew { waitCount += 1 }
        return waitCount <= Self.waitsMax && attemptCount < Self.attemptsMax
    }
}

/// Counts a table's work, so that reads and entries get about equal time. One unit is the reading of one element, or half a microsecond. It
/// is a class so that reads, which can't mutate the rows, can still count.
final class TableEffort {
    private static let bytesOfUnit: Int = 2048
    private static let unitsOfWrite: Int = 32
    private static let stepsOfUnit = 40

    /// The units of work so far. A time slice of reads sets it to minus its budget, and ends when it reaches 0.
    var count: Int = 0

    /// A read throws `TooMuchWork` when `units` exceeds this.
    var countMax: Int = .max
    /// Whether a range of elements has been read since the ends of a collection were last determined (`ElementEnds`).
    var hasReadRange: Bool = false

    func read(_ work: Int) throws(TooMuchWork) {
        count += work
        if count > countMax { throw TooMuchWork() }
    }

    func add(_ answer: Outcome) { count += 1 + answer.byteCount / Self.bytesOfUnit }

    func add(scriptSteps: Int) { count += scriptSteps / Self.stepsOfUnit }

    /// Counts the work of `times` commands or written elements.
    func addWrite(times: Int = 1) { count += times * Self.unitsOfWrite }
}
