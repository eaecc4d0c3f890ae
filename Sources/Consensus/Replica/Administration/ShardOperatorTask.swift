package import DecreePaxos
package import DecreeShardState

/// An operator's request to one shard. Names of shards and nodes have already been resolved to IDs.
package enum ShardOperatorTask: Hashable, Sendable {
    case makeSnapshot
    case checkSnapshotForDamage(slot: Slot)
    case readSnapshot(slot: Slot, offset: UInt64)
    case findLogEnd
    case readLog(from: Slot)
    case replaceMember(NodeID)
    case trustTableOfNode(NodeID)
    case setMembers([NodeID])
    case startKeyMove(KeyTransfer.Link)
    case cancelSplit(split: ShardID)
    case decideTransaction(TransactionID, commits: Bool)
}

package enum AdministrationReply: Hashable, Sendable {
    case done
    case snapshot(SnapshotDescriptor)
    case encodedResult([UInt8])
    case integerResult(Int)
    case progressText(String)
    /// Only the leader can do this. Names the leader, if it is known.
    case notLeader(NodeID?)
    /// The request can't be carried out. The text begins with the error's code, and says why and what to do.
    case refused(String)

    package static func unavailable(_ text: String) -> AdministrationReply { .refused("UNAVAILABLE " + text) }
    package static func busy(_ text: String) -> AdministrationReply { .refused("BUSY " + text) }
    package static func error(_ text: String) -> AdministrationReply { .refused("ERR " + text) }

    init(_ refusal: ReplacementRefusal) {
        self =
            switch refusal {
            case .doesNotLead: .busy("this node has just begun to lead, or is handing over; try again")
            case .isLeaderOrNotMember: .error("the node that leads can't be replaced, nor one that is in no configuration")
            case .hasNoNewcomer:
                .error(
                    "no new directory of that node has been heard of: start it with an empty one first, and see that it reaches its peers")
            case .memberMayBeAlive: .busy("the member that would be replaced may be alive: it has to be silent for a while; try again")
            case .isTooOld(let level):
                .error(
                    "that node runs a release that does not know this group's feature level \(level): upgrade it to \(level.release) first")
            case .changeInFlight: .busy("another change of members, or an upgrade of the group, is under way; try again")
            case .tooManyWitnesses: .error("the witnesses alone would be a majority: the shard needs another full replica first")
            case .slotWindowIsFull: .busy("too many slots are open; try again")
            }
    }
}
