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
    /// The answer to `Input.membersWanted`. Nil if the change is in progress, or is done.
    case membersWanted([NodeID], ReplacementRefusal?)
    /// The leader proposes these members.
    case changesMembers([Configuration.Member])
    /// Every member supports this feature level, so the leader proposes it.
    case raisesLevel(FeatureLevel)
    /// A learner has caught up, so the leader proposes that it votes.
    case promotes(NodeID)
    /// The slots that this replica lacks are compacted, or its own table is lost.
    case snapshotNeeded(atLeast: Slot)
    case snapshotInstalled(Slot)
    /// The log has exceeded its size limit, and dropped the slots from `requiredSlot` on, which this peer still lacks.
    case logTooLarge(for: NodeID, requiredSlot: Slot)
    /// The leader throttles writes, so that this follower catches up. Nil when the throttling ends.
    case slowsWrites(for: NodeID?)
    /// The group has added this replica as a learner.
    case joined
    /// The given founding member started with other data than this one: from a different backup, or from none.
    case peerHasOtherOrigin(NodeID)
    case cannotBootstrap(BootstrapBlocker)
}

/// Why a bootstrap can't finish by itself.
package enum BootstrapBlocker: Hashable, Sendable {
    /// These first members have lost their directories, and the others are not a majority.
    case lostMembers([NodeID])
    /// The given node has stored a different list of first members, because one of them lost its directory between two introductions.
    case otherMembers(at: NodeID)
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
    /// No non-member has introduced itself from this node.
    case hasNoNewcomer
    /// The member has replied recently, or this leader has not led for long enough to tell that it is silent.
    case memberMayBeAlive
    /// The newcomer's release is too old to apply the group's log.
    case isTooOld(for: FeatureLevel)
    /// Only one change is allowed at a time. An earlier one is not chosen, or does not govern yet.
    case changeInFlight
    /// The window of open slots is full. Retry later.
    case slotWindowIsFull
    /// The witnesses alone would be a quorum.
    case tooManyWitnesses
}

package enum StepDownReason: Hashable, Sendable {
    case handedOver(to: NodeID)
    /// Another replica campaigns, leads or has promised under a higher ballot.
    case higherBallot(Ballot, at: NodeID)
    case ledgerStalled(TimeSpan)
    case tableStalled(TimeSpan)
    case noQuorum(TimeSpan)
    /// A configuration was chosen whose members have not taken part in phase 1.
    case newConfiguration
    /// Phase 1 reported more slots than may be open at a time. The rest needs another phase 1.
    case windowFull
}

package enum NonMemberReason: Hashable, Sendable {
    /// The peer's group exists, and knows another incarnation of this replica.
    case otherIncarnationKnown(by: NodeID)
    /// The peer's group does not include this node.
    case notInConfiguration(by: NodeID)
    /// The peer's group exists, and this ledger holds nothing of it.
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
