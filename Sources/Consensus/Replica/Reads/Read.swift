import DecreeCommands
import DecreePaxos
import DecreeShardState

/// A query that a replica has yet to answer, with the conditions for answering it.
struct Read {
    enum Result {
        case outcome(Outcome)
        case refusal(Refusal)
    }

    let query: Query
    let reader: Reader
    let arrivedAt: Instant
    /// The ballot under which this replica led, or held a read lease, when the read arrived. Nil for a local read.
    var ballot: Ballot?
    /// The read starts only once the table has been given the log up to this slot.
    var requiredSlot: Slot = .none
    /// The earliest time by which the read may expire keys: `ReadHorizon.time` when it arrived.
    var timeMin: UInt64 = 0
    /// The time by which keys expire for this read. Nil to use the time at which the table gets the read.
    var time: ReadTime?
    /// Whether the read waits at this replica if its keys are locked, as the node's own reads do. Others fail as locked: a client's read
    /// then goes through the log, and a script runs again.
    var waitsForLocks = false
    var result: Result?
}

/// Identifies a query of a node's `ClientPort`.
struct QueryID: Hashable {
    let node: NodeID
    let token: UInt64
}

/// The receiver of a read's answer.
enum Reader {
    /// A client of some node, perhaps of this one. Its read is linearizable.
    case client(QueryID)
    /// A caller on this node. It reads this replica's table with bounded staleness, whichever node leads.
    case local((ServiceReply) -> Void)
}
