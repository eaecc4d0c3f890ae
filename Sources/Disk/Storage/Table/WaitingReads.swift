import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The reads that wait behind a long one, in their order. The table takes them in turns with its other work.
struct WaitingReads {
    /// Those before `start` are done.
    private var reads: [(query: Query, time: ReadTime)] = []
    private var start: Int = 0
    /// A `TableWork.waitingReads` is under way.
    var hasTurn: Bool = false
    /// The first read is long, and `LongReads` has no room for it. No turn is under way until it has.
    var awaitsRoom: Bool = false

    var isEmpty: Bool { start == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The first reads that have the same time, but no more than a turn is likely to take.
    var first: (queries: [Query], time: ReadTime)? {
        guard !isEmpty else { return nil }
        let time = reads[start].time
        return (reads[start...].prefix(AppliedTable.briefCountMax).prefix { $0.time == time }.map(\.query), time)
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

/// Counts a table's work, so that reads and entries get about equal turns. One unit is an element that is read, or half a microsecond.
/// It is a class, since reads can't change their rows.
final class TableEffort {
    private static let bytesOfUnit: Int = 2048
    private static let unitsOfWrite: Int = 32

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

    /// For an entry, or an element that is written.
    func addWrite() { count += Self.unitsOfWrite }
}
