import Paxos

/// An event at one replica.
enum Event: Hashable, Sendable {
    /// The replica's election timeout ends, without leader contact or during its own candidacy.
    case timeOut
    case heartbeat
    /// The heartbeat for the quiescent groups of the replica's node is due.
    case nodeHeartbeat
    case command
    /// The first writes that wait are synced, as many as this number says.
    case sync(Int)
    case apply
    /// The replica crashes and starts again. The first `kept` writes that waited had reached the disk. `keepsTable` says whether the table had.
    case restart(kept: Int, keepsTable: Bool)
    /// The ledger has read rows that a peer asked for.
    case ledgerRead
    /// A read arrives. By then, the table of some replica has applied the slots up to `required`.
    case readBegins(required: Int)
    /// The table has answered the read.
    case tableAnswers
    case handover
    /// An operator asks the leader for the scenario's next members.
    case membersWanted
    /// A message arrives. This is its number in the vocabulary.
    case receive(Int)
}

/// A property that does not hold.
struct Violation: Error, Hashable {
    let property: String
}
