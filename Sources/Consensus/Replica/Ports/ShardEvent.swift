package import DecreePaxos
package import DecreeRows

/// What a `ShardServer` tells its node. The server is still handling an input then, so the node must close it only later.
package enum ShardEvent {
    /// Something about the Paxos group that an operator should know, such as an election or the reason why the replica can't proceed.
    case notice(Notice)
    /// A problem with a table or a snapshot that an operator should know of.
    case problem(ShardProblem)
    /// The keys that have changed, while `setKeyChangeReporting` is on. Nil if any key may have changed.
    case keysChanged(KeyChanges?)
    /// This empty replica is a witness but has to replace a full member, or the reverse. The node has to create it again in this role.
    case needsRecreationInRole(isWitness: Bool)
    /// The group has replaced this replica. The node has to move its directory aside, and start an empty replica that can join.
    case replaced
    /// The table is damaged. The node has to close the replica and open it again, which checks or rebuilds the table.
    case fileDamaged(reason: String)
    /// The table's next batch, after this slot, does not fit on the disk. The node may reopen the replica to apply smaller batches.
    case batchExceedsFreeSpace(after: Slot)
}
