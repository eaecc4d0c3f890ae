import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// The queues in which a replica's reads wait: for log slots to be applied, for the table's answer, for a log entry that makes a key
/// expire, and for locks. None of them knows of the order within a connection, which `ReadPipeline` keeps.
struct ReadQueue {
    /// Once this many queries have gathered, they go to the table without waiting for more. The table's thread then works while the event
    /// loop still receives requests.
    static let queriesPerTableBatch = 16

    private var pipelines: [ReadPipeline.ID: ReadPipeline] = [:]
    private var clientQueryIDs: Set<QueryID> = []
    private(set) var count = 0
    /// The pipelines whose next read waits until the table has been given the entries up to `requiredSlot`, ascending by that slot.
    private var pipelinesAwaitingSlot: Deque<(requiredSlot: Slot, ballot: Ballot?, pipeline: ReadPipeline)> = []
    /// The started reads, in the order in which the table answers. The last ones have not been sent to it yet: their queries are in
    /// `queriesForNextBatch`.
    private var startedReads: Deque<ReadPipeline.StartedRead> = []
    private(set) var queriesForNextBatch: [Query] = []
    /// A lower bound on the time against which the next batch checks TTLs, in Unix milliseconds. It is the highest such bound among the
    /// batch's linearizable reads. Nil if there are none.
    private(set) var earliestReadTimeOfBatch: UInt64?
    /// When the table last answered a read, or was sent one while it was idle.
    private var lastTableProgressAt: Instant = .zero
    /// The pipelines that are paused because their first read is too long for the table's thread. They take turns on another thread, with
    /// one read each, so a connection's many long reads don't delay those of another.
    var pipelinesAwaitingLongRead: Deque<ReadPipeline> = []
    var runningLongRead: ReadPipeline.StartedRead?
    /// The pipelines whose first read has found a key that has expired by the clock, but not yet by the timestamps in the log. They are
    /// paused until a log entry with a later time is applied, so that no later leader can bring the key back.
    var pipelinesAwaitingExpiryInLog: [ReadPipeline] = []
    /// The pipelines that are paused because their first read has met locked keys.
    var pipelinesAwaitingLocks: [ReadPipeline] = []

    var hasReadsAwaitingSlot: Bool { !pipelinesAwaitingSlot.isEmpty }

    /// Since when reads have been waiting at the table without any being answered. Nil if none waits there.
    var tableBusySince: Instant? { startedReads.count > queriesForNextBatch.count ? lastTableProgressAt : nil }

    var localCallerCompletions: [(ServiceReply) -> Void] {
        let started = startedReads.compactMap(\.read) + (runningLongRead?.read.map { [$0] } ?? [])
        return (started + (pipelinesAwaitingLocks + pipelinesAwaitingLongRead).flatMap(\.reads)).compactMap {
            if case .localCaller(let completion) = $0.requester { completion } else { nil }
        }
    }

    func contains(_ id: QueryID) -> Bool { clientQueryIDs.contains(id) }

    // MARK: Adding reads to their connections' pipelines, and removing them

    func hasReads(in id: ReadPipeline.ID) -> Bool { pipelines[id] != nil }

    mutating func add(_ read: Read, to id: ReadPipeline.ID?) -> ReadPipeline {
        let open = id.flatMap { pipelines[$0] }
        let pipeline = open ?? ReadPipeline(id: id)
        if open == nil, let id { pipelines[id] = pipeline }
        if case .client(let query) = read.requester { clientQueryIDs.insert(query) }
        count += 1
        pipeline.append(read)
        return pipeline
    }

    mutating func removeFirst(of pipeline: ReadPipeline) {
        if case .client(let query) = pipeline.removeFirst().requester { clientQueryIDs.remove(query) }
        if pipeline.reads.isEmpty, let id = pipeline.id { pipelines[id] = nil }
        count -= 1
        invariant(count >= 0, "each read leaves its pipeline once")
    }

    // MARK: Waiting for log slots to reach the table

    mutating func queueUntilSlotIsReady(of read: Read, in pipeline: ReadPipeline) {
        let before = pipelinesAwaitingSlot.lastIndex { $0.requiredSlot <= read.slotToAwait }
        pipelinesAwaitingSlot.insert((read.slotToAwait, read.ballotAtArrival, pipeline), at: before.map { $0 + 1 } ?? 0)
    }

    /// Removes and returns a pipeline that need not wait any longer: the log up to its read's slot has been passed to the table, or the
    /// ballot under which that read arrived has ended. Nil if there is none.
    mutating func takeReadyPipeline(queuedForApplyUpTo: Slot, under ballot: Ballot?) -> ReadPipeline? {
        guard let first = pipelinesAwaitingSlot.first, first.requiredSlot <= queuedForApplyUpTo || first.ballot != ballot else {
            return nil
        }
        return pipelinesAwaitingSlot.removeFirst().pipeline
    }

    // MARK: Reading the table

    mutating func addToBatch(_ read: Read, as startedRead: ReadPipeline.StartedRead) {
        startedReads.append(startedRead)
        queriesForNextBatch.append(read.query)
        if read.ballotAtArrival != nil { earliestReadTimeOfBatch = max(earliestReadTimeOfBatch ?? 0, read.earliestReadTimeMilliseconds) }
    }

    mutating func sendBatch(to table: any TablePort, at time: ReadTime, now: Instant) {
        lastTableProgressAt = tableBusySince ?? now
        table.read(queriesForNextBatch, at: time)
        queriesForNextBatch.removeAll(keepingCapacity: true)
        earliestReadTimeOfBatch = nil
    }

    /// Removes and returns the oldest read that was sent to the table. The table answers in order, so its next answer belongs to this read.
    mutating func takeOldestReadSentToTable(at now: Instant) -> ReadPipeline.StartedRead {
        invariant(startedReads.count > queriesForNextBatch.count, "the table answers only reads that it was given")
        lastTableProgressAt = now
        return startedReads.removeFirst()
    }

    /// Tells the table to drop the reads at the front of its queue that arrived before `moment`.
    func dropOverdueReads(arrivedBefore moment: Instant, at table: any TablePort) {
        let handedCount = startedReads.count - queriesForNextBatch.count
        let overdueCount = startedReads.prefix(handedCount).prefix { $0.arrivedAt < moment }.count
        if overdueCount > 0 { table.dropOldestReads(keeping: handedCount - overdueCount) }
    }
}
