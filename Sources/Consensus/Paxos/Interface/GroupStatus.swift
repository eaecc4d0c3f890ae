/// A summary of a group's state after a step. `Replica` reads it for every command, which is cheaper than accessing the group itself.
package struct GroupStatus: Hashable, Sendable {
    /// The ballot under which this replica leads. Nil if it does not.
    package internal(set) var leads: Ballot?
    package internal(set) var leader: NodeID?
    package internal(set) var isCandidate = false
    /// Whether the group is idle, so that the node's shared heartbeats replace its own.
    package internal(set) var isQuiescent = false
    package internal(set) var stage = Stage.bootstrapping
    /// Whether this replica is in the current configuration, or in the previous one while that still decides some slots.
    package internal(set) var isMember = false
    /// Whether the table has finished replaying the log after the start.
    package internal(set) var hasReplayedLog = false
    package internal(set) var isReadable = false
    package internal(set) var refusesWrites = false
    /// The group's feature level. A non-member may not know it, and reports the level that the members' releases support.
    package internal(set) var level = FeatureLevel.v1
    /// The feature level that all first members support. The first leader puts it into the log.
    package internal(set) var initialFeatureLevel: FeatureLevel = .v1
    package internal(set) var chosenUpTo = Slot.none
    /// The highest slot that any replica may regard as chosen (see `Group.horizon`).
    package internal(set) var horizon: Slot = .none
    /// The ballot under which this replica accepts linearizable reads, as the leader or as the holder of a read lease. The lease may have
    /// expired. Nil if it accepts none.
    package internal(set) var ballotForReads: Ballot?
    package internal(set) var readMode: ReadMode = .quorum
    /// This follower's vote for its leader. The node must stop giving it before any message of this step leaves, if it has changed.
    package internal(set) var readVote: ReadVote?
    /// At a leader, the positions of the configurations that govern open slots. Under one ballot, `Group.readQuorum` changes only with
    /// this.
    package internal(set) var openConfigurations: Range<Int>?
    /// Whether clients may be waiting for this replica's table to apply entries.
    package internal(set) var mayClientsAwaitApply: Bool = false
    package internal(set) var hasUnchosenProposals = false
    /// Whether this leader waits for its own ledger write: its vote may be all that a slot lacks to be chosen, or a `Mark` is due after it.
    package internal(set) var awaitsOwnWrite: Bool = false
    /// Whether the table's queue is full, and more entries wait for it.
    package internal(set) var hasApplyBacklog = false
    package internal(set) var hasUnsavedChosenIndex = false
    package internal(set) var proposalCapacity = 0
    package internal(set) var proposalByteCapacity = 0
    package internal(set) var deadline = Instant.distantFuture

    package var isBootstrapped: Bool { stage == .bootstrapped }

    /// Whether anything but the deadline has changed.
    package func differs(from earlier: GroupStatus) -> Bool {
        var earlier = earlier
        earlier.deadline = deadline
        return earlier != self
    }
}

/// A group's lease and staleness after its last step, which decide whether it may answer reads.
package struct ReadStatus: Hashable, Sendable {
    /// When the lease ends. No other leader can be elected before then. Nil if this replica holds neither a leader's nor a read lease.
    package let leaseEnd: Instant?
    /// Whether this replica leads, and its table holds everything that is chosen.
    let isCurrentLeader: Bool
    /// The table includes all writes that were acknowledged before this time. Nil if no such time is known.
    let freshAsOf: Instant?

    /// Whether the lease still holds, so that no other leader can have been elected by `now`. Call it *after* reading the data, since it
    /// says nothing about later reads.
    package func leaseHolds(at now: Instant) -> Bool { leaseEnd.map { now < $0 } ?? false }

    /// An upper bound on how far the table is out of date. Nil if no bound is known.
    package func staleness(at now: Instant) -> TimeSpan? {
        if isCurrentLeader, leaseHolds(at: now) { return .zero }
        return freshAsOf.map { now - $0 }
    }
}
