/// A snapshot that has replaced the table.
package struct InstalledSnapshot: Hashable, Sendable {
    package let slot: Slot
    /// The table's applied index: the snapshot's slot, or a later one if rows of this replica's own ledger were applied on top.
    package let appliedUpTo: Slot
    /// The stamp at `appliedUpTo`.
    package let stamp: Stamp
    /// The configurations chosen at or below `slot`. They include at least all that may govern a slot above it.
    package let configurations: [ChosenConfiguration]
    /// The settings chosen at or below `slot`.
    package let settings: [ChosenSettings]
    /// The membership that the ledger holds after the installation. A replica that the newest configuration lists as a learner is now
    /// bootstrapped. One that it lists as a voter is not: it was bootstrapped before, and has lost that state.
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
