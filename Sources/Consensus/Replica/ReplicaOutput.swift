import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// What a replica asks its `ShardServer` to do.
enum ReplicaRequest {
    case notice(Notice)
    case snapshot(SnapshotNeed)
    /// Asks for the size of a snapshot at this slot or above, to decide whether a peer catches up by log or by snapshot.
    case snapshotSize(atLeast: Slot)
    /// Keys have changed. The value is nil if any key may have changed.
    case keysChanged(KeyChanges?)
}

/// A replica's answer to a command or a read, on its way to the node that has sent it.
enum ReplicaAnswer {
    case applied(AppliedCommand, isLeader: Bool)
    case refused(NodeID, SessionID, UInt64, Refusal)
    case read(QueryID, Outcome)
    case readRefused(QueryID, Refusal)
}
