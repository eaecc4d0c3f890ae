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
    private var ids: Set<QueryID> = []
    private var openCount = 0
    /// The pipelines with a read that waits until the table has been given a slot, ascending by that slot.
    private var waiting: Deque<(needs: Slot, ballot: Ballot?, pipeline: ReadPipeline)> = []
    /// The started reads, in the order in which the table answers. The last ones have not been sent to it yet: their queries are in
    /// `unsentQueries`.
    private var reading: Deque<ReadPipeline.Ticket> = []
    private(set) var gathered: [Query] = []
    /// The earliest time by which the linearizable reads in `unsentQueries` may expire keys. Nil if there are none.
    private(set) var leastTime: UInt64?
    /// When the table last answered a read, or got one while it had none.
    private var progressAt: Instant = .zero
    /// The reads that take too long for the table's thread. Another thread answers them, in this order.
    var long: Deque<ReadPipeline.Ticket> = []
    /// The pipelines that are paused until the log's time advances, since their first read depends on a key that has expired after that
    /// time.
    var postponed: [ReadPipeline] = []
    /// The pipelines that are paused because their first read has met locked keys.
    var locked: [ReadPipeline] = []
    /// The reads that the table has answered while no lease held. They wait until a quorum confirms that this replica still leads.
    var confirming: Deque<(read: Read, outcome: Outcome)> = []
    var isConfirmationWanted = false

    var count: Int { openCount + confirming.count }
    var hasWaiting: Bool { !waiting.isEmpty }

    /// Since when the table has owed answers without giving one. Nil if it owes none.
    var tableBusySince: Instant? { reading.count > gathered.count ? progressAt : nil }

    var localCompletions: [(ServiceReply) -> Void] {
        ((long + reading).compactMap(\.read) + locked.flatMap(\.reads)).compactMap {
            if case .local(let completion) = $0.reader { completion } else { nil }
        }
    }

    func contains(_ id: QueryID) -> Bool { ids.contains(id) }

    // MARK: Pipelines

    func hasUnnamedReads(of node: NodeID) -> Bool { pipelines[ReadPipeline.ID(node: node, connection: nil)] != nil }

    mutating func add(_ read: Read, to id: ReadPipeline.ID?) -> ReadPipeline {
        let open = id.flatMap { pipelines[$0] }
        let pipeline = open ?? ReadPipeline(id: id)
        if open == nil, let id { pipelines[id] = pipeline }
        if case .client(let query) = read.reader { ids.insert(query) }
        openCount += 1
        pipeline.append(read)
        return pipeline
    }

    mutating func removeFirst(of pipeline: ReadPipeline) {
        if case .client(let query) = pipeline.removeFirst().reader { ids.remove(query) }
        if pipeline.reads.isEmpty, let id = pipeline.id { pipelines[id] = nil }
        openCount -= 1
        invariant(openCount >= 0, "each read leaves its pipeline once")
    }

    // MARK: Waiting for slots

    mutating func awaitSlot(of read: Read, in pipeline: ReadPipeline) {
        let before = waiting.lastIndex { $0.needs <= read.needs }
        waiting.insert((read.needs, read.ballot, pipeline), at: before.map { $0 + 1 } ?? 0)
    }

    /// Returns a pipeline with a read whose slot the table has been given, or whose ballot has ended.
    mutating func takeReady(handedUpTo: Slot, under ballot: Ballot?) -> ReadPipeline? {
        guard let first = waiting.first, first.needs <= handedUpTo || first.ballot != ballot else { return nil }
        return waiting.removeFirst().pipeline
    }

    // MARK: Reading the table

    mutating func gather(_ read: Read, as ticket: ReadPipeline.Ticket) {
        reading.append(ticket)
        gathered.append(read.query)
        if read.ballot != nil { leastTime = max(leastTime ?? 0, read.leastTime) }
    }

    mutating func handOver(to table: any TablePort, at time: ReadTime, now: Instant) {
        progressAt = tableBusySince ?? now
        table.read(gathered, at: time)
        gathered.removeAll(keepingCapacity: true)
        leastTime = nil
    }

    /// Returns the read that the table's next outcome belongs to.
    mutating func takeAnswered(at now: Instant) -> ReadPipeline.Ticket {
        invariant(reading.count > gathered.count, "the table answers only reads that it was given")
        progressAt = now
        return reading.removeFirst()
    }

    /// Tells the table to drop the reads at the front of its queue that arrived before `moment`.
    func drop(arrivedBefore moment: Instant, at table: any TablePort) {
        let handedCount = reading.count - gathered.count
        let overdueCount = reading.prefix(handedCount).prefix { $0.arrivedAt < moment }.count
        if overdueCount > 0 { table.dropReads(keeping: handedCount - overdueCount) }
    }
}
