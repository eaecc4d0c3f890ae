/// The state of a group from one step to the next. The driver reads it for every command, without access to the group itself.
package struct GroupStatus: Hashable, Sendable {
    /// The ballot under which this replica leads. Nil if it does not.
    package internal(set) var leads: Ballot?
    /// The leader as far as this replica knows.
    package internal(set) var leader: NodeID?
    package internal(set) var isCandidate = false
    /// Whether the node's heartbeats replace those of the group.
    package internal(set) var isQuiescent = false
    package internal(set) var stage = Stage.bootstrapping
    /// Whether a configuration that governs open slots names this replica.
    package internal(set) var isMember = false
    /// The table has applied what its file lacked at the start.
    package internal(set) var isRolledForward = false
    package internal(set) var isReadable = false
    package internal(set) var refusesWrites = false
    /// The group's level. A non-member may not know it, and reports what the members' programs support.
    package internal(set) var level = FeatureLevel.v1
    /// The level that all first members support. The first leader puts it into the log.
    package internal(set) var firstLevel: FeatureLevel = .v1
    package internal(set) var chosenUpTo = Slot.none
    /// `Group.horizon`.
    package internal(set) var horizon: Slot = .none
    /// The ballot under which this replica takes linearizable reads: as a readable leader, or with a read lease, which may have ended.
    package internal(set) var readsUnder: Ballot?
    /// Whether clients may wait for this replica's table.
    package internal(set) var isTableAwaited: Bool = false
    /// Whether this leader has proposed something that is not known to be chosen.
    package internal(set) var hasOpenProposals = false
    /// Whether this leader's own write may be all that is missing for a slot to be chosen, or for a mark to leave.
    package internal(set) var awaitsOwnWrite: Bool = false
    /// The table's queue is full, and more entries wait for it.
    package internal(set) var hasApplyBacklog = false
    /// The ledger lacks the chosen index.
    package internal(set) var owesChosenIndex = false
    package internal(set) var proposalCapacity = 0
    package internal(set) var proposalByteCapacity = 0
    /// When the next tick is due.
    package internal(set) var deadline = Instant.distantFuture

    package var isBootstrapped: Bool { stage == .bootstrapped }

    /// Whether anything but the deadline has changed.
    package func differs(from earlier: GroupStatus) -> Bool {
        var earlier = earlier
        earlier.deadline = deadline
        return earlier != self
    }
}

/// What a group's last step says about reads.
package struct ReadStatus: Hashable, Sendable {
    /// No other leader can have been elected before this moment. Nil if this replica holds neither the leader's lease nor a read lease.
    package let leaseEnd: Instant?
    /// Whether this replica leads, and its table holds everything that is chosen.
    let isCurrentLeader: Bool
    /// The table holds everything acknowledged before this moment.
    let asOf: Instant?

    /// Whether no other leader can have been elected by `now`. The answer covers only data that was read *before* `now`.
    package func leaseHolds(at now: Instant) -> Bool { leaseEnd.map { now < $0 } ?? false }

    /// How old the table may be. Nil if nothing bounds it.
    package func staleness(at now: Instant) -> TimeSpan? {
        if isCurrentLeader, leaseHolds(at: now) { return .zero }
        return asOf.map { now - $0 }
    }
}
