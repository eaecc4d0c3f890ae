import Commands
internal import DequeModule
import Invariants
internal import Paxos
import ShardState

/// The reads of one replica, from their arrival to their answers. It decides nothing about leases or elections: its owner passes in what it
/// has to know of them.
///
/// A read passes up to three stages: it waits for the slots that it has to see, the table reads it, and a quorum confirms the leader where no
/// lease does. Each stage keeps the order of a connection's reads.
struct ReadQueue {
    struct Read {
        let reader: Reader
        let arrivedAt: Instant
        /// The ballot under which this replica led, or held a read lease, when the read arrived. Nil for a local read.
        let ballot: Ballot?
        /// `ReadHorizon.time` at its arrival.
        var leastTime: UInt64 = 0
        /// Nil if it keeps no order with other reads.
        var line: ReadLines.Line?
        /// The node's own read waits here for deferred commands. That of a client goes through the log, and a script runs again.
        var waitsForLocks: Bool = false
    }

    /// What becomes of the read that is first in its stage.
    enum Next {
        case start(Query, Read)
        case answer(Reader, Outcome)
        /// This replica takes no reads under that ballot any more.
        case refuse(Reader)
    }

    /// This many queries are worth a call of the table while the event loop still takes requests.
    static let batchSize = 16

    var waiting = ReadLines()
    /// The table answers in this order.
    private var reading: Deque<(query: Query, read: Read)> = []
    /// The clients' reads among `reading`.
    private var readingIDs: Set<QueryID> = []
    private var gathered: [Query] = []
    /// The time that the linearizable reads among `gathered` need. Nil if there are none.
    private(set) var leastTime: UInt64?
    private var confirming: Deque<(read: Read, outcome: Outcome)> = []
    private var isConfirmationWanted = false
    /// Queries that the table can't answer until the log has reached the group's time.
    private var pendingQueries: Deque<Query> = []
    private var postponed: [(query: Query, read: Read)] = []
    private var postponedLines: Set<ReadLines.Line> = []
    private var long = LongReads()
    private var locked: [(query: Query, read: Read)] = []

    var count: Int { waiting.count + reading.count + confirming.count + postponed.count + long.count + locked.count }
    var localCount: Int { reading.count { $0.read.ballot == nil } }
    var hasWaiting: Bool { !waiting.isEmpty }

    /// Of the local reads in all stages.
    var localCompletions: [(ServiceReply) -> Void] {
        (reading.map(\.read) + long.reads + locked.map(\.read)).compactMap {
            if case .local(let completion) = $0.reader { completion } else { nil }
        }
    }

    /// Whether the table has this read, or is about to get it.
    func contains(_ id: QueryID) -> Bool { readingIDs.contains(id) }

    // MARK: Waiting for slots

    /// The first waiting read whose slots have been handed to the table; nil while there is none.
    mutating func nextReady(handedUpTo: Slot, under ballot: Ballot?) -> Next? {
        guard let first = waiting.first else { return nil }
        if ballot != first.read.ballot {
            waiting.removeFirst()
            return .refuse(first.read.reader)
        }
        guard first.needs <= handedUpTo else { return nil }
        waiting.removeFirst()
        return .start(first.query, first.read)
    }

    // MARK: Reading the table

    /// True once there are enough queries for a call of the table.
    mutating func start(_ query: Query, _ read: Read) -> Bool {
        if !postponedLines.isEmpty, let line = read.line, postponedLines.contains(line) {
            postponed.append((query, read))
            return false
        }
        reading.append((query, read))
        if case .client(let id) = read.reader { readingIDs.insert(id) }
        gathered.append(query)
        if read.ballot != nil { leastTime = max(leastTime ?? 0, read.leastTime) }
        return gathered.count >= Self.batchSize
    }

    var hasGathered: Bool { !gathered.isEmpty }

    mutating func handOver(to table: any TablePort, at time: ReadTime) {
        table.read(gathered, at: time)
        gathered.removeAll(keepingCapacity: true)
        leastTime = nil
    }

    mutating func startAlone(_ query: Query, _ read: Read, _ table: any TablePort, at time: ReadTime) {
        invariant(gathered.isEmpty, "the table gets reads in the order in which it has to answer them")
        reading.append((query, read))
        table.read([query], at: time)
    }

    /// The read that the table's next outcome belongs to.
    mutating func takeRead() -> Read {
        invariant(reading.count > gathered.count, "the table answers only reads that it was given")
        let read = reading.removeFirst().read
        if case .client(let id) = read.reader { readingIDs.remove(id) }
        return read
    }

    /// Tells the table to drop its first reads, as far as they have arrived before `moment`.
    func drop(arrivedBefore moment: Instant, at table: any TablePort) {
        let handedCount = reading.count - gathered.count
        let overdueCount = reading.prefix(handedCount).prefix { $0.read.arrivedAt < moment }.count
        if overdueCount > 0 { table.dropReads(keeping: handedCount - overdueCount) }
    }

    // MARK: Long reads

    mutating func beginLong(_ read: Read) {
        long.add(read)
        if case .client(let id) = read.reader { readingIDs.insert(id) }
    }

    /// False if the answer may go out now.
    mutating func keepsBehindLong(_ read: Read, _ outcome: Outcome) -> Bool {
        guard long.keepsBack(outcome, of: read) else { return false }
        if case .client(let id) = read.reader { readingIDs.insert(id) }
        return true
    }

    /// The read that the next `longAnswer` belongs to.
    mutating func takeLong() -> LongReads.Entry {
        let entry: LongReads.Entry = long.removeFirst()
        for case .client(let id) in [entry.read.reader] + entry.followers.map(\.read.reader) { readingIDs.remove(id) }
        return entry
    }

    func longCount(arrivedBefore moment: Instant) -> Int { long.count(arrivedBefore: moment) }

    // MARK: Waiting for deferred commands

    var hasLocked: Bool { !locked.isEmpty }

    mutating func lock(_ query: Query, _ read: Read) { locked.append((query, read)) }
    mutating func takeLocked() -> [(query: Query, read: Read)] { exchange(&locked, with: []) }

    // MARK: Waiting for the log's time

    mutating func expectPostponed(_ queries: [Query]) { pendingQueries += queries }

    /// The query of the read whose outcome is `expiryPending` or `locked`.
    mutating func takePendingQuery() -> Query { pendingQueries.removeFirst() }

    var hasPostponed: Bool { !postponed.isEmpty }

    /// The later reads of its line wait too, or their node would have to ask again. The table's answers to them go to nobody.
    mutating func postpone(_ query: Query, _ read: Read) {
        postponed.append((query, read))
        guard let line = read.line, postponedLines.insert(line).inserted else { return }
        for index in reading.indices where reading[index].read.line == line {
            postponed.append(reading[index])
            if case .client(let id) = reading[index].read.reader { readingIDs.remove(id) }
            reading[index].read = Read(reader: .local { _ in }, arrivedAt: reading[index].read.arrivedAt, ballot: nil)
        }
    }

    mutating func takePostponed() -> [(query: Query, read: Read)] {
        postponedLines = []
        return exchange(&postponed, with: [])
    }

    // MARK: Confirming the leader

    mutating func confirm(_ read: Read, _ outcome: Outcome) {
        invariant(read.ballot != nil, "a quorum confirms only a leader's reads")
        confirming.append((read, outcome))
        isConfirmationWanted = true
    }

    /// True once after each group of reads that needs a quorum.
    mutating func takeConfirmationWanted() -> Bool {
        defer { isConfirmationWanted = false }
        return isConfirmationWanted
    }

    /// `confirmedAt`: a quorum still followed this leader after the moment that it returns.
    mutating func nextConfirmed(leads ballot: Ballot?, confirmedAt: () -> Instant?) -> Next? {
        guard let first = confirming.first else { return nil }
        if ballot != first.read.ballot {
            confirming.removeFirst()
            return .refuse(first.read.reader)
        }
        guard let confirmedAt = confirmedAt(), confirmedAt >= first.read.arrivedAt else { return nil }
        confirming.removeFirst()
        return .answer(first.read.reader, first.outcome)
    }
}

/// Identifies a query of a node's `ClientPort`.
struct QueryID: Hashable {
    let node: NodeID
    let token: UInt64
}

/// The receiver of a read's answer.
enum Reader {
    /// The read is linearizable. The node may be this one.
    case client(QueryID)
    /// The read comes from this replica's table with bounded staleness, whichever node leads.
    case local((ServiceReply) -> Void)
}
