/// A snapshot that has become the table.
package struct InstalledSnapshot: Hashable, Sendable {
    package let slot: Slot
    /// The slot that the table has reached. It is the snapshot's, or that of the last row of this replica's own ledger that was applied after it.
    package let appliedUpTo: Slot
    /// The stamp at `appliedUpTo`.
    package let stamp: Stamp
    /// The configurations chosen at or below `slot`. They include at least all that may govern a slot above it.
    package let configurations: [ChosenConfiguration]
    /// The settings chosen at or below `slot`.
    package let settings: [ChosenSettings]
    /// What the ledger says after the installation. A replica that the newest configuration names as a learner is now bootstrapped. One
    /// that it names as a voter is not: it was bootstrapped before, and has forgotten it.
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
