import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

/// The queues in which a replica's reads wait: for slots, for the table, for the log's time, for locks, and for a quorum to confirm the
/// leader. None of them knows of the order within a connection, which `ReadPipeline` keeps.
struct ReadQueue {
    /// A batch of this many queries goes to the table immediately, so that the table works while the event loop still takes requests.
    static let batchSize = 16

    private var pipelines: [ReadPipeline.ID: ReadPipeline] = [:]
    /// The IDs of the clients' reads in all pipelines.
    private var clientQueryIDs: Set<QueryID> = []
    private var pipelinedReadCount = 0
    /// The pipelines with a read that waits until the table has been given a slot, ascending by that slot.
    private var awaitingSlot: Deque<(needs: Slot, ballot: Ballot?, pipeline: ReadPipeline)> = []
    /// The started reads, in the order in which the table answers. The last ones have not been sent to it yet: their queries are in
    /// `unsentQueries`.
    private var startedReads: Deque<ReadPipeline.Ticket> = []
    private(set) var unsentQueries: [Query] = []
    /// The earliest time by which the linearizable reads in `unsentQueries` may expire keys. Nil if there are none.
    private(set) var unsentTimeMin: UInt64?
    /// When the table last answered a read, or got one while it had none.
    private var tableProgressAt: Instant = .zero
    /// The reads that take too long for the table's thread. Another thread answers them, in this order.
    var longReads: Deque<ReadPipeline.Ticket> = []
    /// The pipelines that are paused until the log's time advances, since their first read depends on a key that has expired after that
    /// time.
    var awaitingLogTime: [ReadPipeline] = []
    /// The pipelines that are paused because their first read has met locked keys.
    var awaitingLocks: [ReadPipeline] = []
    /// The reads that the table has answered while no lease held. They wait until a quorum confirms that this replica still leads.
    var awaitingConfirmation: Deque<(read: Read, outcome: Outcome)> = []
    var isConfirmationWanted = false

    var count: Int { pipelinedReadCount + awaitingConfirmation.count }
    var hasReadsAwaitingSlot: Bool { !awaitingSlot.isEmpty }

    /// Since when the table has owed answers without giving one. Nil if it owes none.
    var tableBusySince: Instant? { startedReads.count > unsentQueries.count ? tableProgressAt : nil }

    var localCompletions: [(ServiceReply) -> Void] {
        ((longReads + startedReads).compactMap(\.read) + awaitingLocks.flatMap(\.reads)).compactMap {
            if case .local(let completion) = $0.reader { completion } else { nil }
        }
    }

    func contains(_ id: QueryID) -> Bool { clientQueryIDs.contains(id) }

    // MARK: Pipelines

    func hasReadsWithoutConnectionID(of node: NodeID) -> Bool { pipelines[ReadPipeline.ID(node: node, connection: nil)] != nil }

    mutating func add(_ read: Read, to id: ReadPipeline.ID?) -> ReadPipeline {
        let open = id.flatMap { pipelines[$0] }
        let pipeline = open ?? ReadPipeline(id: id)
        if open == nil, let id { pipelines[id] = pipeline }
        if case .client(let query) = read.reader { clientQueryIDs.insert(query) }
        pipelinedReadCount += 1
        pipeline.append(read)
        return pipeline
    }

    mutating func removeFirst(of pipeline: ReadPipeline) {
        if case .client(let query) = pipeline.removeFirst().reader { clientQueryIDs.remove(query) }
        if pipeline.reads.isEmpty, let id = pipeline.id { pipelines[id] = nil }
        pipelinedReadCount -= 1
        invariant(pipelinedReadCount >= 0, "each read leaves its pipeline once")
    }

    // MARK: Waiting for slots

    mutating func awaitSlot(of read: Read, in pipeline: ReadPipeline) {
        let before = awaitingSlot.lastIndex { $0.needs <= read.requiredSlot }
        awaitingSlot.insert((read.requiredSlot, read.ballot, pipeline), at: before.map { $0 + 1 } ?? 0)
    }

    /// Returns a pipeline with a read whose slot the table has been given, or whose ballot has ended.
    mutating func takeReady(handedUpTo: Slot, under ballot: Ballot?) -> ReadPipeline? {
        guard let first = awaitingSlot.first, first.needs <= handedUpTo || first.ballot != ballot else { return nil }
        return awaitingSlot.removeFirst().pipeline
    }

    // MARK: Reading the table

    mutating func addToBatch(_ read: Read, as ticket: ReadPipeline.Ticket) {
        startedReads.append(ticket)
        unsentQueries.append(read.query)
        if read.ballot != nil { unsentTimeMin = max(unsentTimeMin ?? 0, read.timeMin) }
    }

    mutating func sendBatch(to table: any TablePort, at time: ReadTime, now: Instant) {
        tableProgressAt = tableBusySince ?? now
        table.read(unsentQueries, at: time)
        unsentQueries.removeAll(keepingCapacity: true)
        unsentTimeMin = nil
    }

    /// Returns the read that the table's next outcome belongs to.
    mutating func takeAnswered(at now: Instant) -> ReadPipeline.Ticket {
        invariant(startedReads.count > unsentQueries.count, "the table answers only reads that it was given")
        tableProgressAt = now
        return startedReads.removeFirst()
    }

    /// Tells the table to drop the reads at the front of its queue that arrived before `moment`.
    func dropOverdueReads(arrivedBefore moment: Instant, at table: any TablePort) {
        let handedCount = startedReads.count - unsentQueries.count
        let overdueCount = startedReads.prefix(handedCount).prefix { $0.arrivedAt < moment }.count
        if overdueCount > 0 { table.dropReads(keeping: handedCount - overdueCount) }
    }
}
