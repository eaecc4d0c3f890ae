/// The set of features that all replicas of a group support. Entries, commands and snapshot contents that an older release can't apply are
/// used only once the group has reached their level. The leader raises the level through the log (docs/internals/feature-levels.md).
package struct FeatureLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// The level of a group whose log has not set one: a new group, or one of release 0.1.0.
    package static let v1 = FeatureLevel(rawValue: 1)
    /// The features of release 0.7.0.
    package static let v7 = FeatureLevel(rawValue: 7)
    /// The features of release 0.8.0, which adds rounds for reads, and snapshots in version 25 of the table's file format.
    package static let v8 = FeatureLevel(rawValue: 8)

    /// The oldest supported level, that of the previous release. A node refuses peers that support less, and a group takes no commands
    /// until it has reached this level.
    package static let floor: FeatureLevel = v7
    package static let newest: FeatureLevel = v8

    /// Whether all members answer `ReadRounds`, and can be quiescent without a lease.
    package var hasRounds: Bool { self >= .v8 }

    /// The oldest release that supports this level. The result is not reliable for a level above `newest`.
    package var release: String { "0.\(max(1, min(self, .newest).rawValue)).0" }

    package static func < (left: FeatureLevel, right: FeatureLevel) -> Bool { left.rawValue < right.rawValue }

    package var description: String { "\(rawValue)" }
}

/// Settings that the replicas of a group must have in common, besides the members. An entry of the log changes them for all slots after it.
package struct ReplicatedSettings: Hashable, Sendable {
    package let level: FeatureLevel
    /// α (see `Settings.alpha`). It is stored in the log, so that a new release can't change it for an existing group.
    package let alpha: Int

    package init(level: FeatureLevel, alpha: Int) {
        self.level = level
        self.alpha = alpha
    }
}

package struct ChosenSettings: Hashable, Sendable {
    package let slot: Slot
    package let settings: ReplicatedSettings

    package init(slot: Slot, settings: ReplicatedSettings) {
        self.slot = slot
        self.settings = settings
    }
}
