import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of work that a table can't perform yet, in the order of arrival (docs/internals/reads.md).
struct TableBacklog {
    /// A pause in which the table releases its thread and its lock before the first queued work. Meanwhile, reads may overtake the backlog
    /// if no queued entry changes their keys.
    struct Yield {
        /// The keys whose pages the disk is still reading. If there are none, the table has yielded only to let other work run.
        var missingKeys: [HashedKey] = []
        var diskWait = DiskWait()
        var isPollScheduled = false
    }

    var yield: Yield?
    /// Whether reads are queued. No later read may then overtake the backlog, since the table answers reads in order.
    private(set) var hasReads = false
    private var queuedWork: [TableWork] = []
    /// The keys that the queued entries write. Like `lastSlot` and `lastTime`, it is complete only during a yield.
    private let writes = OpenWrites()
    private var lastSlot: Slot = .none
    private var lastTime: UInt64 = 0

    var isEmpty: Bool { queuedWork.isEmpty }

    mutating func append(_ work: TableWork) {
        queuedWork.append(work)
        switch work {
        case .read, .dropReads: hasReads = true
        case .apply(let entries), .replay(let entries): if yield != nil { indexWrites(entries) }
        default: break
        }
    }

    mutating func takeAll() -> [TableWork] {
        hasReads = false
        return exchange(&queuedWork, with: [])
    }

    mutating func forgetWrites(upTo applied: Slot) {
        guard lastSlot != .none else { return }
        writes.add([], forgettingUpTo: applied)
        guard lastSlot <= applied else { return }
        lastSlot = .none
        lastTime = 0
    }

    /// Whether `query` may be answered before the backlog: the table at slot `applied` gives the same answer as it would afterwards, and
    /// the backlog reaches `point`.
    func mayOvertake(_ query: Query, at point: ReadPoint, applied: Slot) -> Bool {
        guard yield != nil, max(lastSlot, applied) >= point.slot, point.time.time >= lastTime else { return false }
        guard query.isOfClient, case .keys(let keys) = KeyScope(readBy: query) else { return false }
        return writes.lastWriter(of: keys) <= applied
    }

    private mutating func indexWrites(_ entries: [SlottedEntry]) {
        let added = Array(entries.drop { $0.slot <= lastSlot })
        for case .command(let bytes) in added.lazy.map(\.entry.content) { lastTime = max(lastTime, SessionCommand.time(in: bytes)) }
        lastSlot = added.last?.slot ?? lastSlot
        writes.add(added, forgettingUpTo: .none)
    }
}
