/// An event for the node's log messages and status reports. The core takes no further action on it.
package enum Notice: Hashable, Sendable {
    case waitingFor([NodeID])
    case groupBootstrapped
    case isNotMember(NonMemberReason)
    case isCandidate(Ballot)
    case leads(Ballot)
    case steppedDown(Ballot, StepDownReason)
    case follows(NodeID, Ballot)
    case handsOver(to: NodeID)
    /// A peer has streams with more voters than this leader has. Each count includes the replica itself.
    case peerIsBetterConnected(NodeID, Int, than: Int)
    /// The disk has become slow, or has recovered (nil).
    case diskChanged(slowSyncTime: TimeSpan?)
    case replacement(of: NodeID, ReplacementAnswer)
    /// The leader's answer to a request to change the members to these nodes. The refusal is nil if the change is in progress or done.
    case membersWanted([NodeID], ReplacementRefusal?)
    case changesMembers([Configuration.Member])
    /// Every member supports this feature level, so the leader proposes it.
    case raisingFeatureLevel(FeatureLevel)
    /// A learner has caught up, so the leader proposes that it votes.
    case promotingLearner(NodeID)
    /// The slots that this replica lacks are compacted, or its own table is lost.
    case snapshotNeeded(atLeast: Slot)
    case snapshotInstalled(Slot)
    /// The log has exceeded its size limit, and has dropped entries that the given peer still needs, from `requiredSlot` on.
    case logTooLarge(for: NodeID, requiredSlot: Slot)
    /// The leader throttles writes, so that the given follower can catch up. The node is nil when the throttling ends.
    case throttlingWrites(for: NodeID?)
    /// The group has added this replica as a learner.
    case joined
    /// The given founding member started with other data than this one: from a different backup, or from none.
    case peerHasOtherOrigin(NodeID)
    case cannotBootstrap(BootstrapBlocker)
}

/// Why a group's bootstrap can't finish without an operator.
package enum BootstrapBlocker: Hashable, Sendable {
    /// These first members have lost their directories, and the others are not a majority.
    case lostMembers([NodeID])
    /// The given node has stored a different list of first members. That happens if one of them lost its directory during the bootstrap.
    case memberListDiffers(at: NodeID)
    /// Most first members are witnesses.
    case tooManyWitnesses
}

/// The answer to `Input.replacementWanted`.
package enum ReplacementAnswer: Hashable, Sendable {
    /// A configuration with this incarnation has been proposed. `Group.configuration` shows whether it is chosen.
    case proposed(Incarnation)
    case refused(ReplacementRefusal)
}

package enum ReplacementRefusal: Hashable, Sendable {
    /// This replica does not lead, or is not ready to.
    case doesNotLead
    case isLeaderOrNotMember
    /// No new replica that could be added has introduced itself from the given node.
    case hasNoNewcomer
    /// The member has replied recently, or this leader has not led for long enough to tell that it is silent.
    case memberMayBeAlive
    /// The newcomer's release is too old to apply the group's log.
    case isTooOld(for: FeatureLevel)
    /// Another change of members or settings has not taken effect yet. Only one is allowed at a time.
    case changeInFlight
    /// The leader has too many proposals in flight. Retry later.
    case slotWindowIsFull
    /// After the change, witnesses alone would form a quorum, without any replica that has a table.
    case tooManyWitnesses
}

package enum StepDownReason: Hashable, Sendable {
    case handedOver(to: NodeID)
    /// Another replica campaigns, leads or has promised under a higher ballot.
    case higherBallot(Ballot, at: NodeID)
    case ledgerStalled(TimeSpan)
    case tableStalled(TimeSpan)
    case noQuorum(TimeSpan)
    /// A new configuration was chosen, and its members have not taken part in this leader's phase 1.
    case newConfiguration
    /// Phase 1 found more slots to recover than one ballot may have in flight (α). Another phase 1 has to recover the rest.
    case recoveryWindowFull
}

package enum NonMemberReason: Hashable, Sendable {
    /// The given peer says that the group exists, and that its member on this node has another incarnation (data directory).
    case otherIncarnationKnown(by: NodeID)
    /// The given peer says that the group exists, and has no member on this node.
    case notInConfiguration(by: NodeID)
    /// The given peer says that the group exists, but this replica's ledger has no record of its first members.
    case ledgerLacksGroup(ofGroupOf: NodeID)
    /// A peer remembers something of this incarnation that the ledger does not hold, so the directory was restored from an older copy.
    case olderCopy(RollbackEvidence, rememberedBy: NodeID)

    /// The reason to give when a peer's configuration lists another incarnation for this replica's node, or does not list the node.
    static func reported(by node: NodeID, naming member: Configuration.Member?) -> NonMemberReason {
        member == nil ? .notInConfiguration(by: node) : .otherIncarnationKnown(by: node)
    }

    var reporter: NodeID? {
        if case .olderCopy(_, let node) = self { node } else { nil }
    }
}
