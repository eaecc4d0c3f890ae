import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The reads that wait behind a long one or for the disk, in their order. The table takes them in turns with its other work.
struct WaitingReads {
    enum Blocker {
        case disk
        /// `LongReadViews` has no room. No time slice is planned until it has.
        case longReads
    }

    /// Those before `start` are done.
    private var reads: [(query: Query, time: ReadTime)] = []
    private var start: Int = 0
    /// A `TableWork.waitingReads` is under way.
    var isPlanned: Bool = false
    /// What the first read waits for.
    var blocker: Blocker?
    var diskWait = DiskWait()

    var upcoming: [Query] { reads[start...].prefix(64).map(\.query) }
    var isEmpty: Bool { start == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The first reads that have the same time, but no more than a turn is likely to take.
    var first: (queries: [Query], time: ReadTime)? {
        guard !isEmpty else { return nil }
        let time = reads[start].time
        return (reads[start...].prefix(AppliedTable.inlineCountMax).prefix { $0.time == time }.map(\.query), time)
    }

    mutating func removeFirst(_ count: Int) {
        start += count
        guard 2 * start >= reads.count else { return }
        reads.removeFirst(start)
        start = 0
    }

    /// Removes the oldest ones, and returns how many.
    mutating func drop(keeping count: Int) -> Int {
        let droppedCount = max(0, reads.count - start - count)
        removeFirst(droppedCount)
        return droppedCount
    }
}

/// Paces the attempts of a read whose page is on its way from the disk. Nothing signals its arrival.
struct DiskWait {
    /// A read of more pages would repeat too much work at each attempt, so its thread waits instead.
    static let pagesMax = 64
    private static let waitsMax = 12
    /// So many attempts take about a second.
    private static let attemptsMax = 500

    private var offset: Int64?
    private var waitCount = 0
    private var attemptCount = 0

    var isNew: Bool { attemptCount == 0 }
    var delay: TimeSpan { TimeSpan(nanoseconds: 62_500 << min(attemptCount, 5)) }

    /// Returns false if the read has been tried often enough. `page` is nil if the awaited one has come.
    mutating func extend(forPageAt page: Int64?) -> Bool {
        attemptCount = exchange(&offset, with: page) == page && page != nil ? attemptCount + 1 : 0
        if isNew { waitCount += 1 }
        return waitCount <= Self.waitsMax && attemptCount < Self.attemptsMax
    }
}

/// Counts a table's work, so that reads and entries get about equal turns. One unit is an element that is read, or half a microsecond.
/// It is a class, since reads can't change their rows.
final class TableEffort {
    private static let bytesOfUnit: Int = 2048
    private static let unitsOfWrite: Int = 32
    private static let stepsOfUnit = 40

    /// It begins below 0 in a turn of reads, which ends at 0.
    var count: Int = 0

    /// A read throws `TooMuchWork` when `count` passes this.
    var countMax: Int = .max
    /// Since the ends of a collection were last looked for.
    var hasReadRange: Bool = false

    func read(_ work: Int) throws(TooMuchWork) {
        count += work
        if count > countMax { throw TooMuchWork() }
    }

    func add(_ answer: Outcome) { count += 1 + answer.byteCount / Self.bytesOfUnit }

    func add(scriptSteps: Int) { count += scriptSteps / Self.stepsOfUnit }

    /// For commands, or elements that are written.
    func addWrite(times: Int = 1) { count += times * Self.unitsOfWrite }
}
