/// An event at one replica.
enum Event: Hashable, Sendable {
    /// The replica's election timeout expires: it has had no leader contact, or its own candidacy has not succeeded.
    case timeOut
    case heartbeat
    /// The heartbeat for the quiescent groups of the replica's node is due.
    case nodeHeartbeat
    case command
    /// The disk syncs the oldest pending writes. The value is their count.
    case sync(Int)
    /// The replica crashes and starts again. The oldest `kept` pending writes survive. If `keepsTable` is false, the table falls back
    /// to the ledger's chosen index.
    case restart(kept: Int, keepsTable: Bool)
    /// The ledger has read rows that a peer asked for.
    case ledgerRead
    /// A read arrives. By then, the table of some replica has applied the slots up to `required`.
    case readBegins(required: Int)
    /// The leader asks a quorum to confirm the read: in a round, or with heartbeats below the level of rounds.
    case confirmationBegins
    case handover
    /// The stream to the replica's leader closes, although that leader may still be running.
    case streamCloses
    /// The replica's node changes to `reads: lease`.
    case leasesBegin
    /// An operator asks the leader to change the membership to `Scenario.nextMembers`.
    case membersWanted
    /// A message arrives. The value is its index in `Vocabulary.messages`.
    case receive(Int)
}

/// A property that does not hold.
struct Violation: Error, Hashable {
    let property: String
}
