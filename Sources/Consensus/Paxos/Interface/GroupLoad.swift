/// What a group keeps in memory. Each part has a limit in the group's settings.
package struct GroupLoad: Hashable, Sendable {
    /// Slots that are known to be chosen and not applied.
    package let unapplied: Int
    /// Slots above the chosen index, up to the last one in the log.
    package let open: Int
    /// Applied entries that are still in memory.
    package let retained: Int
    package let logBytes: Int
    /// Slots that this leader has proposed and that are not known to be chosen.
    package let unchosen: Int
    /// Runs that arrived out of order.
    package let earlyRuns: Int
    package let earlyBytes: Int
    /// Unacknowledged bytes in flight to a peer. This is the largest number for any peer.
    package let flightBytes: Int
    /// Claims that wait for a write to be synced.
    package let pendingClaims: Int

    /// Of a group that has no replica here.
    package static let none = GroupLoad(
        unapplied: 0, open: 0, retained: 0, logBytes: 0, unchosen: 0, earlyRuns: 0, earlyBytes: 0, flightBytes: 0,
        pendingClaims: 0)
}

package struct PeerProgress: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let acknowledged: Slot
    package let appliedUpTo: Slot
    package let repliedAt: Instant?
    /// The last reply, or else the last introduction of a learner.
    package let heardAt: Instant?
    package let hasFreeSpace: Bool
    /// The highest level that the peer's program supports, as far as it has said.
    package let supportedLevel: FeatureLevel
}
