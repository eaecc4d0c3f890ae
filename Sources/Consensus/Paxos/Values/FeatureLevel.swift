/// The set of features that all replicas of a group support. Entries, commands and snapshot contents that an older release can't apply are
/// used only once the group has reached their level. The leader raises the level through the log (docs/internals/feature-levels.md).
package struct FeatureLevel: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// The features of release 0.1.0. This is the level of a group whose log has not set one.
    package static let v1 = FeatureLevel(rawValue: 1)
    /// The group keeps its settings in its log.
    package static let v2 = FeatureLevel(rawValue: 2)
    /// What release 0.3.0 adds: docs/internals/versions.md has the list.
    package static let v3 = FeatureLevel(rawValue: 3)
    /// What release 0.4.0 adds.
    package static let v4 = FeatureLevel(rawValue: 4)
    /// What release 0.5.0 adds.
    package static let v5 = FeatureLevel(rawValue: 5)
    /// What release 0.6.0 adds: snapshots of table version 21.
    package static let v6 = FeatureLevel(rawValue: 6)
    /// What release 0.7.0 adds.
    package static let v7 = FeatureLevel(rawValue: 7)
    /// What release 0.8.0 adds: snapshots of table version 25.
    package static let v8 = FeatureLevel(rawValue: 8)

    /// The highest level that this program supports.
    package static let newest: FeatureLevel = v8

    /// The oldest release that supports this level. The result is not reliable for a level above `newest`.
    package var release: String {
        switch self {
        case ...FeatureLevel.v1: "0.1.0"
        case .v2: "0.2.0"
        case .v3: "0.3.0"
        case .v4: "0.4.0"
        case .v5: "0.5.0"
        case .v6: "0.6.0"
        case .v7: "0.7.0"
        default: "0.8.0"
        }
    }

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

/// Replicated settings and the slot at which they were chosen.
package struct ChosenSettings: Hashable, Sendable {
    package let slot: Slot
    package let settings: ReplicatedSettings

    package init(slot: Slot, settings: ReplicatedSettings) {
        self.slot = slot
        self.settings = settings
    }
}
