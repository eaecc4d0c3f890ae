import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of reads that the table could not answer yet. They wait because reads have used up their time slice, or because a page has to
/// come from the disk. The table alternates between them and its other work.
struct WaitingReads {
    /// The queued reads. Those before `firstUnansweredIndex` are already answered, and are removed in bulk later.
    private var reads: [(query: Query, time: ReadTime)] = []
    private var firstUnansweredIndex: Int = 0
    /// Whether reads are waiting for their next turn on the table's thread. New reads then have to queue behind them.
    var isAwaitingTimeSlice: Bool = false
    /// Whether the first queued read waits for a page, and not only for its turn.
    var isAwaitingDisk: Bool = false
    var diskPollBackoff = DiskPollBackoff()

    var upcomingQueries: [Query] { reads[firstUnansweredIndex...].prefix(64).map(\.query) }
    var isEmpty: Bool { firstUnansweredIndex == reads.count }

    mutating func append(_ queries: ArraySlice<Query>, at time: ReadTime) { for query in queries { reads.append((query, time)) } }

    /// The next reads to answer together: those at the front of the queue that have the same `ReadTime`. Their number is limited to about
    /// what fits into one time slice.
    var nextQueriesWithSameTime: (queries: [Query], time: ReadTime)? {
        guard !isEmpty else { return nil }
        let time = reads[firstUnansweredIndex].time
        return (reads[firstUnansweredIndex...].prefix(AppliedTable.inlineCommandsMax).prefix { $0.time == time }.map(\.query), time)
    }

    mutating func removeFirst(_ count: Int) {
        invariant(firstUnansweredIndex + count <= reads.count, "only reads that wait are removed")
        firstUnansweredIndex += count
        guard 2 * firstUnansweredIndex >= reads.count else { return }
        reads.removeFirst(firstUnansweredIndex)
        firstUnansweredIndex = 0
    }

    /// Drops the oldest reads until at most `count` remain, and returns how many it has dropped.
    mutating func dropOldest(keeping count: Int) -> Int {
        let droppedCount = max(0, reads.count - firstUnansweredIndex - count)
        removeFirst(droppedCount)
        return droppedCount
    }
}

/// Estimates the CPU time that a table spends, so that reads and applied entries get about equal shares. One cost unit is the reading of
/// one element, or half a microsecond. It is a class so that reads, which can't mutate the rows, can still add their cost.
final class CPUCostMeter {
    private static let answerBytesPerCostUnit: Int = 2048
    private static let costUnitsPerWrite: Int = 32
    private static let scriptStepsPerCostUnit = 40

    /// The CPU cost so far. A read time slice starts with this set to minus its budget, and ends when it reaches 0.
    var costUnits: Int = 0

    /// A read throws `TooMuchWork` when `costUnits` exceeds this, and then moves to another thread.
    var costUnitsMax: Int = .max
    /// Whether a range of elements was read since `SubkeyBoundsCache` was last refreshed. Another refresh is urgent only if so, since only
    /// range reads benefit from it.
    var hasReadElementRange: Bool = false

    func addReadCost(_ work: Int) throws(TooMuchWork) {
        costUnits += work
        if costUnits > costUnitsMax { throw TooMuchWork() }
    }

    /// Throws if adding `work` would exceed `costUnitsMax`. Unlike `addReadCost`, it does not add the cost.
    func requireReadBudget(_ work: Int) throws(TooMuchWork) {
        if costUnitsMax < .max, work > costUnitsMax - costUnits { throw TooMuchWork() }
    }

    func addAnswerCost(_ answer: Outcome) { costUnits += 1 + answer.byteCount / Self.answerBytesPerCostUnit }

    func addCost(scriptSteps: Int) { costUnits += scriptSteps / Self.scriptStepsPerCostUnit }

    /// Adds the cost of applying `times` commands, or of writing that many elements.
    func addWriteCost(times: Int = 1) { costUnits += times * Self.costUnitsPerWrite }
}
