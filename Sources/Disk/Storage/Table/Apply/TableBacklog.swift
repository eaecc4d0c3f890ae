import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of entries, reads and other requests that a table can't perform yet, in the order of arrival (docs/internals/reads.md).
struct TableBacklog {
    /// A pause before the first queued request, in which the table releases its thread and its lock, mostly to wait for the disk. Meanwhile
    /// a new read can be answered ahead of the queue, if no queued entry changes its keys.
    struct Yield {
        /// The keys whose pages the disk is still reading. If there are none, the table has paused only to let other work use its thread.
        var missingKeys: [HashedKey] = []
        var diskWait = DiskWait()
        var isPollScheduled = false
    }

    var yield: Yield?
    /// Whether the queue holds reads. If so, no later read is allowed to run ahead of the queue, since the table answers reads in order.
    private(set) var hasReads = false
    private var queuedWork: [TableWork] = []
    /// The keys that the queued entries write. Like the next two properties, it is kept up to date only while `threadYield` is set, since
    /// only then can reads run ahead of the queue.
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

    /// Whether `query` can be answered now, at slot `applied`, ahead of the queued entries. It can if those entries don't change its
    /// answer, and if the slot that it has to see (`point`) is applied or among them.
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
