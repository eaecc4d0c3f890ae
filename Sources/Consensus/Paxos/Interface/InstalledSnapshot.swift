package struct InstalledSnapshot: Hashable, Sendable {
    package let slot: Slot
    /// The table's applied index: the snapshot's slot, or a later one if rows of this replica's own ledger were applied on top.
    package let appliedUpTo: Slot
    /// The timestamp of the entry at `appliedUpTo`.
    package let stamp: Stamp
    /// The configurations chosen at or below `slot`. Old ones may be left out, but none that still decides a later slot.
    package let configurations: [ChosenConfiguration]
    package let settings: [ChosenSettings]
    /// This replica's bootstrap stage after the installation. If the newest configuration lists it as a learner, it is now a member. If it
    /// is listed as a voter, it stays a non-member: it must have lost its earlier votes.
    package let membership: Membership

    package init(
        slot: Slot, appliedUpTo: Slot, stamp: Stamp, configurations: [ChosenConfiguration], settings: [ChosenSettings] = [],
        membership: Membership
    ) {
        self.slot = slot
        self.appliedUpTo = appliedUpTo
        self.stamp = stamp
        self.configurations = configurations
        self.settings = settings
        self.membership = membership
    }
}
