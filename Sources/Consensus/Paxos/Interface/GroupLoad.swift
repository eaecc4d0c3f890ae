/// How much a group holds in memory. Each figure has a limit in the group's settings.
package struct GroupLoad: Hashable, Sendable {
    package let unappliedSlotCount: Int
    /// The number of slots in the log above the chosen index.
    package let open: Int
    package let retainedEntryCount: Int
    package let logBytes: Int
    /// Slots that this leader has proposed and that are not known to be chosen.
    package let unchosenSlotCount: Int
    package let outOfOrderAcceptCount: Int
    package let outOfOrderBytes: Int
    /// The largest number of unacknowledged bytes in flight to any one peer.
    package let bytesInFlight: Int
    /// The number of messages and state changes (`Claim`) that wait for a ledger sync.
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
    package let supportedLevel: FeatureLevel
}
