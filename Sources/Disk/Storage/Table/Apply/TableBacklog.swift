import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The work that waits for a table, in its order (docs/internals/reads.md).
struct TableBacklog {
    /// The table has let go of its thread and its lock before the first work. Reads of keys that no waiting entry changes pass meanwhile.
    struct Yield {
        /// The keys whose pages are on their way from the disk. Without any, the table only gives other work a turn.
        var missing: [HashedKey] = []
        var diskWait = DiskWait()
        var isPollPlanned = false
    }

    var yield: Yield?
    /// The table answers reads in their order, so none passes these.
    private(set) var hasReads = false
    private var works: [TableWork] = []
    /// During a yield, these three cover all entries of `works`.
    private let writes = OpenWrites()
    private var lastSlot: Slot = .none
    private var lastTime: UInt64 = 0

    var isEmpty: Bool { works.isEmpty }

    mutating func append(_ work: TableWork) {
        works.append(work)
        switch work {
        case .read, .dropReads: hasReads = true
        case .apply(let entries), .replay(let entries): if yield != nil { index(entries) }
        default: break
        }
    }

    mutating func takeAll() -> [TableWork] {
        hasReads = false
        return exchange(&works, with: [])
    }

    mutating func forget(upTo applied: Slot) {
        guard lastSlot != .none else { return }
        writes.add([], forgettingUpTo: applied)
        guard lastSlot <= applied else { return }
        lastSlot = .none
        lastTime = 0
    }

    /// Whether a table at the slot `applied` gives the answer that it would give after this backlog, which has to reach `point`.
    func letsPass(_ query: Query, at point: ReadPoint, applied: Slot) -> Bool {
        guard yield != nil, max(lastSlot, applied) >= point.slot, point.time.time >= lastTime else { return false }
        guard query.isOfClient, case .keys(let keys) = KeyScope(readBy: query) else { return false }
        return writes.lastWriter(of: keys) <= applied
    }

    private mutating func index(_ entries: [SlottedEntry]) {
        let added = Array(entries.drop { $0.slot <= lastSlot })
        for case .command(let bytes) in added.lazy.map(\.entry.content) { lastTime = max(lastTime, SessionCommand.time(in: bytes)) }
        lastSlot = added.last?.slot ?? lastSlot
        writes.add(added, forgettingUpTo: .none)
    }
}
