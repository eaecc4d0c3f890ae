/// How much a group holds in memory. Each figure has a limit in the group's settings.
package struct GroupLoad: Hashable, Sendable {
    /// Slots that are known to be chosen and not applied.
    package let unappliedSlotCount: Int
    /// Slots above the chosen index, up to the last one in the log.
    package let open: Int
    /// Applied entries that are still in memory.
    package let retainedEntryCount: Int
    package let logBytes: Int
    /// Slots that this leader has proposed and that are not known to be chosen.
    package let unchosenSlotCount: Int
    /// `accept` messages that arrived out of order, and are buffered.
    package let outOfOrderAcceptCount: Int
    package let outOfOrderBytes: Int
    /// The largest number of unacknowledged bytes in flight to any one peer.
    package let bytesInFlight: Int
    /// Claims that wait for a write to be synced.
    package let pendingClaims: Int

    /// The load of a group that has no replica on this node.
    package static let none = GroupLoad(
        unappliedSlotCount: 0, open: 0, retainedEntryCount: 0, logBytes: 0, unchosenSlotCount: 0, outOfOrderAcceptCount: 0,
        outOfOrderBytes: 0, bytesInFlight: 0,
        pendingClaims: 0)
}

package struct PeerProgress: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let acknowledged: Slot
    package let appliedUpTo: Slot
    package let repliedAt: Instant?
    /// When the peer last replied. For a learner that has not replied yet, when it last introduced itself.
    package let heardAt: Instant?
    package let hasFreeSpace: Bool
    /// The highest feature level that the peer has reported to support.
    package let supportedLevel: FeatureLevel
}
