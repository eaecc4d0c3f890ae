import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// What a replica asks its `ShardServer` to do.
enum RequestToShardServer {
    case reportNotice(Notice)
    case fetchSnapshot(RequiredSnapshot)
    /// Asks for the size of a snapshot at this slot or above, to decide whether a peer catches up by log or by snapshot.
    case determineSnapshotSize(atLeast: Slot)
    /// Keys have changed. The value is nil if any key may have changed.
    case keysChanged(KeyChanges?)
}

/// A replica's answer to a command or a read, on its way to the node that has sent it.
enum ReplicaAnswer {
    case commandApplied(AppliedCommand, isLeader: Bool)
    case proposalRefused(NodeID, SessionID, UInt64, Refusal)
    case readAnswered(QueryID, Outcome)
    case readRefused(QueryID, Refusal)
}
