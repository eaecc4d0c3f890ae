import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeShardState
import DequeModule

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
        /// Ascends in the order in which reads first come to the table.
        var number: UInt64 = 0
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
    /// When the table last answered a read, or got one while it had none.
    private var progressAt: Instant = .zero
    /// The time that the linearizable reads among `gathered` need. Nil if there are none.
    private(set) var leastTime: UInt64?
    private var confirming: Deque<(read: Read, outcome: Outcome)> = []
    private var isConfirmationWanted = false
    private var lastNumber: UInt64 = 0
    var postponed = PostponedReads()
    private var long = LongReads()
    private var locked: [(query: Query, read: Read)] = []

    var count: Int { waiting.count + reading.count + confirming.count + postponed.count + long.count + locked.count }
    var localCount: Int { reading.count { $0.read.ballot == nil } }
    var hasWaiting: Bool { !waiting.isEmpty }

    /// Of the local reads in all stages.
    var localCompletions: [(ServiceReply) -> Void] {
        (long.reads + reading.map(\.read) + locked.map(\.read)).compactMap {
            if case .local(let completion) = $0.reader { completion } else { nil }
        }
    }

    /// Whether the table has this read, or is about to get it.
    func contains(_ id: QueryID) -> Bool { readingIDs.contains(id) }

    /// Whether a client's read may pass those that the table owes. If those are many and recent, the search does not pay.
    /// One connection's reads keep their order.
    func mayPass(_ read: Read) -> Bool {
        guard tableBusySince != nil, reading.count <= Self.batchSize || read.arrivedAt - reading[0].read.arrivedAt >= .milliseconds(2),
            let line = read.line, line.connection != nil,
            postponed.count == 0, confirming.isEmpty, reading.count <= 1024
        else { return false }
        return !reading.contains { $0.read.line == line || $0.read.line == ReadLines.Line(node: line.node, connection: nil) }
    }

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

    mutating func number(_ read: Read) -> Read {
        var read: Read = read
        lastNumber += 1
        read.number = lastNumber
        return read
    }

    /// True once there are enough queries for a call of the table.
    mutating func start(_ query: Query, _ read: Read) -> Bool {
        let read: Read = number(read)
        if postponed.keepsBack(query, read) { return false }
        reading.append((query, read))
        if case .client(let id) = read.reader { readingIDs.insert(id) }
        gathered.append(query)
        if read.ballot != nil { leastTime = max(leastTime ?? 0, read.leastTime) }
        return gathered.count >= Self.batchSize
    }

    var hasGathered: Bool { !gathered.isEmpty }

    /// Since when the table has owed answers without giving one. Nil if it owes none.
    var tableBusySince: Instant? { reading.count > gathered.count ? progressAt : nil }

    mutating func handOver(to table: any TablePort, at time: ReadTime, now: Instant) {
        progressAt = tableBusySince ?? now
        table.read(gathered, at: time)
        gathered.removeAll(keepingCapacity: true)
        leastTime = nil
    }

    mutating func startAlone(_ query: Query, _ read: Read, _ table: any TablePort, at time: ReadTime, now: Instant) {
        invariant(gathered.isEmpty, "the table gets reads in the order in which it has to answer them")
        progressAt = tableBusySince ?? now
        reading.append((query, read))
        table.read([query], at: time)
    }

    /// The read that the table's next outcome belongs to.
    mutating func takeRead(at now: Instant) -> (query: Query, read: Read) {
        invariant(reading.count > gathered.count, "the table answers only reads that it was given")
        progressAt = now
        let first: (query: Query, read: Read) = reading.removeFirst()
        if case .client(let id) = first.read.reader { readingIDs.remove(id) }
        return first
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
    mutating func keepsBehindLong(_ query: Query, _ read: Read, _ outcome: Outcome) -> Bool {
        guard long.keepsBack(query, read, outcome) else { return false }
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

    mutating func takePostponed(hasLogAdvanced: Bool) -> [(query: Query, read: Read)] {
        guard hasLogAdvanced ? postponed.count > 0 : postponed.hasDueLines else { return [] }
        let busyLines: [ReadLines.Line] = reading.compactMap(\.read.line) + long.reads.compactMap(\.line)
        return postponed.take(hasLogAdvanced: hasLogAdvanced, busyLines: Set(busyLines))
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
