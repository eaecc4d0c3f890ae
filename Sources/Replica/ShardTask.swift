package import Paxos

/// An operator's request to one shard, with the names of shards and nodes resolved.
package enum ShardTask: Hashable, Sendable {
    case makeSnapshot
    case readSnapshot(slot: Slot, offset: UInt64)
    case replace(NodeID)
    case trust(NodeID)
    case setMembers([NodeID])
    case giveKeys(to: ShardID)
}

package enum AdministrationReply: Hashable, Sendable {
    case done
    case snapshot(SnapshotOffer)
    case bytes([UInt8])
    case progress(String)
    /// Only the leader can do this. Names the leader, if it is known.
    case notLeader(NodeID?)
    /// The request can't be carried out. The text begins with the error's code, and says why and what to do.
    case refused(String)

    package static func unavailable(_ text: String) -> AdministrationReply { .refused("UNAVAILABLE " + text) }
    package static func busy(_ text: String) -> AdministrationReply { .refused("BUSY " + text) }
    package static func error(_ text: String) -> AdministrationReply { .refused("ERR " + text) }
}
