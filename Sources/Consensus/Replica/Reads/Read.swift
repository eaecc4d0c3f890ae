import DecreeCommands
import DecreePaxos
import DecreeShardState

/// A query at a replica.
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
    /// The table has to be given this slot first.
    var needs: Slot = .none
    /// `ReadHorizon.time` at its arrival.
    var leastTime: UInt64 = 0
    /// Nil if the read goes by the time at which the table gets it.
    var time: ReadTime?
    /// The node's own read waits here for deferred commands. A client's read first tries the log, and a script runs again.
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
    /// The read is linearizable. The node may be this one.
    case client(QueryID)
    /// The read comes from this replica's table with bounded staleness, whichever node leads.
    case local((ServiceReply) -> Void)
}
