import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState

/// The queue of entries, reads and other requests that a table can't perform yet, in the order of arrival (docs/internals/reads.md).
struct TableBacklog {
    /// A pause of the queue, during which the table releases its thread and its lock, usually to wait for the disk. Meanwhile a new read
    /// can be answered ahead of the queue, if no queued entry changes its keys.
    struct QueuePause {
        /// The rows and elements that are still being read from the disk. If empty, the table has paused only to let other work run.
        var loadsAwaitingDisk: [PendingDiskRead] = []
        var diskPollBackoff = DiskPollBackoff()
        var isDiskPollScheduled = false
    }

    enum PendingDiskRead {
        case row(HashedKey)
        /// The elements of a large collection that this write will look up.
        case elements(of: AnyWrite)
    }

    var queuePause: QueuePause?
    /// Whether the queue holds reads. If so, no later read is allowed to run ahead of the queue, since the table answers reads in order.
    private(set) var hasQueuedReads = false
    private var queuedWork: [TableRequest] = []
    /// The keys that the queued entries write. Like the next two properties, it is kept up to date only while `queuePause` is set, since
    /// only then can reads run ahead of the queue.
    private let keysWrittenByQueuedEntries = PossiblyChosenWrites()
    private var lastQueuedSlot: Slot = .none
    private var latestQueuedCommandTime: UInt64 = 0

    var isEmpty: Bool { queuedWork.isEmpty }

    mutating func append(_ work: TableRequest) {
        queuedWork.append(work)
        switch work {
        case .read, .dropOldestReads: hasQueuedReads = true
        case .apply(let entries), .replay(let entries): if queuePause != nil { recordWrittenKeys(entries) }
        default: break
        }
    }

    mutating func takeAll() -> [TableRequest] {
        hasQueuedReads = false
        return exchange(&queuedWork, with: [])
    }

    mutating func forgetWrittenKeys(upTo applied: Slot) {
        guard lastQueuedSlot != .none else { return }
        keysWrittenByQueuedEntries.add([], forgettingUpTo: applied)
        guard lastQueuedSlot <= applied else { return }
        lastQueuedSlot = .none
        latestQueuedCommandTime = 0
    }

    /// Whether `query` can be answered now, ahead of the queued entries. Two things must hold: those entries don't change its answer, and
    /// the slot that it has to see (`point`) is either applied or queued.
    func mayAnswerBeforeQueuedWork(_ query: Query, at point: InlineReadRequirements, applied: Slot) -> Bool {
        guard queuePause != nil, max(lastQueuedSlot, applied) >= point.requiredAppliedSlot,
            point.readTime.groupClockMilliseconds >= latestQueuedCommandTime
        else { return false }
        guard query.isFromClient, case .keys(let keys) = KeyScope(readBy: query) else { return false }
        return keysWrittenByQueuedEntries.lastWriteSlot(of: keys) <= applied
    }

    private mutating func recordWrittenKeys(_ entries: [SlottedEntry]) {
        let added = Array(entries.drop { $0.slot <= lastQueuedSlot })
        for case .command(let bytes) in added.lazy.map(\.entry.content) {
            latestQueuedCommandTime = max(latestQueuedCommandTime, SessionCommand.time(in: bytes))
        }
        lastQueuedSlot = added.last?.slot ?? lastQueuedSlot
        keysWrittenByQueuedEntries.add(added, forgettingUpTo: .none)
    }
}
