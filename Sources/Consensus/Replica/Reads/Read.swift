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
    let requester: ReadRequester
    let arrivedAt: Instant
    /// The ballot under which this replica led, or held a read lease, when the read arrived. Nil if the read need not be linearizable.
    var ballotAtArrival: Ballot?
    /// The answer is held until this is confirmed. Nil if a lease or the sender's vote has confirmed the ballot, or the read may be stale.
    var confirmation: ReadConfirmation?
    /// The read starts only once the log up to this slot has been passed to the table to be applied.
    var slotToAwait: Slot = .none
    /// A lower bound on the time against which this read checks TTLs, in Unix milliseconds. Another replica may already have told a client
    /// that keys had expired by then.
    var earliestReadTimeMilliseconds: UInt64 = 0
    /// The time against which this read checks TTLs. Nil to use the time at which the read is sent to the table.
    var pinnedReadTime: ReadTime?
    /// Whether the read waits at this replica if its keys are locked, as the node's internal reads do. Any other read fails with `locked`,
    /// and its sender takes over and sends it again through the log.
    var waitsForLocks = false
    var result: Result?
}

/// Identifies a query: the node that has sent it, and the token by which that node matches the answer.
struct QueryID: Hashable {
    let node: NodeID
    let requestToken: UInt64
}

enum ReadRequester {
    /// A client of some node, perhaps of this one. Its read is linearizable.
    case client(QueryID)
    /// A caller on this node. It reads this replica's table with bounded staleness, whichever node leads.
    case localCaller((ServiceReply) -> Void)
}
