internal import KeyValue
internal import Paxos

/// What a replica wants from the shard that it belongs to.
enum ReplicaRequest {
    /// To be passed on to whoever watches the shard.
    case notice(Notice)
    case snapshot(SnapshotNeed)
    /// The size of a snapshot at this slot or above decides how peers catch up.
    case weighing(atLeast: Slot)
    /// The leader compares the hashes of all tables.
    case tellHash(TableHash)
    /// Nil if any key may have changed.
    case keysChanged(KeyChanges?)
}

/// What a replica has to say to a shard's clients, here or on another node.
enum ReplicaAnswer {
    case applied(AppliedCommand, isLeader: Bool)
    case refused(NodeID, SessionID, UInt64, Refusal)
    case read(Reader, Outcome)
    case readStale(Reader)
    case readRefused(Reader, Refusal)
}
