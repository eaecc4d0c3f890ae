package import DecreePaxos
package import DecreeRows

/// What a `ShardServer` tells its node. The server is still handling an input during the callback, so the node must not close it there.
package enum ShardEvent {
    /// Something about the Paxos group that an operator should know, such as an election or the reason why the replica can't proceed.
    case notice(Notice)
    /// A problem with a table or a snapshot that an operator should know of.
    case problem(ShardProblem)
    /// The keys that have changed, while `setKeyChangeReporting` is on. Nil if any key may have changed.
    case keysChanged(KeyChanges?)
    /// This empty replica is a witness, but the member that it has to replace was a full replica, or the reverse. The node has to create
    /// the replica again in the given role.
    case needsRecreationInRole(isWitness: Bool)
    /// The group has replaced this replica. The node has to move its directory aside, and start an empty replica that can join.
    case replaced
    /// The table is damaged. The node has to close the replica and open it again, which checks or rebuilds the table.
    case fileDamaged(reason: String)
    /// The next batch of entries to apply, which follows this slot, does not fit on the disk. The node may reopen the replica to apply
    /// smaller batches.
    case batchExceedsFreeSpace(after: Slot)
}
