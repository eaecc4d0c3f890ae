/// The state of a group from one step to the next. The driver reads it for every command, without access to the group itself.
package struct GroupStatus: Hashable, Sendable {
    /// The ballot under which this replica leads; nil where it does not.
    package internal(set) var leads: Ballot?
    /// The leader as far as this replica knows.
    package internal(set) var leader: NodeID?
    package internal(set) var isCandidate = false
    /// Whether the node's heartbeats stand for those of the group.
    package internal(set) var isQuiescent = false
    package internal(set) var stage = Stage.bootstrapping
    /// Whether a configuration that governs open slots names this replica.
    package internal(set) var isMember = false
    /// The table has applied what its file lacked at the start.
    package internal(set) var isRolledForward = false
    package internal(set) var isReadable = false
    package internal(set) var refusesWrites = false
    /// The group's level. A replica without a place may not know it, and gives what the members' programs support.
    package internal(set) var level = FeatureLevel.first
    package internal(set) var chosenUpTo = Slot.none
    /// Whether this leader has proposed something that is not known to be chosen.
    package internal(set) var hasOpenProposals = false
    /// Whether this leader's own write may be all that is missing for a slot to be chosen.
    package internal(set) var choosesWithOwnWrite = false
    /// The table has as much to do as it may have, and more entries wait for it.
    package internal(set) var keepsFromTable = false
    package internal(set) var proposalRoom = 0
    package internal(set) var proposalByteRoom = 0
    /// When the next tick is due.
    package internal(set) var deadline = Instant.distantFuture

    package var isBootstrapped: Bool { stage == .bootstrapped }

    /// Whether more has changed since than the deadline.
    package func differs(from earlier: GroupStatus) -> Bool {
        var earlier = earlier
        earlier.deadline = deadline
        return earlier != self
    }
}
