import Hashing

/// What the driver may ask of a group at any time.
extension Group {
    /// The ballot under which this replica leads; nil where it does not.
    package var leads: Ballot? { leadership?.ballot }

    /// The leader as far as this replica knows.
    package var leader: NodeID? { leadership != nil ? identity.node : leaderContact.leader }

    /// Whether this leader has proposed something that is not known to be chosen.
    package var hasOpenProposals: Bool { leadership.map { chosenUpTo < $0.last } ?? false }

    /// Whether all but one of a quorum have acknowledged a slot that is not known to be chosen.
    var choosesWithOwnWrite: Bool {
        guard let leadership else { return false }
        let configuration = configurations.governing(chosenUpTo.next)
        let count = leadership.progress.count { $0.acknowledged > chosenUpTo && configuration.isVoter($0.life) }
        return count >= configuration.quorum - 1
    }

    package var isHandingOver: Bool { leadership?.transfer != nil }

    /// The last slot that holds an entry.
    package var lastSlot: Slot { max(log.last, chosenUpTo) }

    package var configuration: Configuration? { configurations.newest }

    /// A checksum of the first members' lives. It is the same on every member for as long as the group exists, and no other group has it. 0
    /// before the bootstrap.
    package var genesisChecksum: UInt64 {
        guard let genesis = configurations.chosen.first(where: { $0.slot == .none })?.configuration else { return 0 }
        return genesis.members.reduce(1) { Checksum.combine(Checksum.combine($0, UInt64($1.node.rawValue)), $1.incarnation.rawValue) }
    }

    /// The peer that remembers more of this replica than its ledger holds. Nil where there is none.
    package var olderCopyReporter: NodeID? { membership.reporter }

    /// Whether a chosen configuration does not govern all open slots yet.
    package var isConfigurationPending: Bool { configurations.open(above: chosenUpTo).count > 1 }

    package var load: GroupLoad {
        GroupLoad(
            unapplied: unappliedCount, open: chosenUpTo.distance(to: lastSlot),
            retained: max(0, log.start.distance(to: appliedUpTo.next)),
            logEntries: log.count, logBytes: log.byteCount, unproven: leadership.map { chosenUpTo.distance(to: $0.last) } ?? 0,
            earlyRuns: acceptance.early.count, earlyBytes: acceptance.earlyBytes,
            flightBytes: leadership?.progress.map(\.flightBytes).max() ?? 0, pendingClaims: pendingClaims.count)
    }

    /// How far the other replicas have come, as the leader knows it. Empty where this replica does not lead.
    package var peerProgress: [PeerProgress] {
        leadership?.progress.map {
            PeerProgress(
                node: $0.node, incarnation: $0.life.incarnation, acknowledged: $0.acknowledged, appliedUpTo: $0.appliedUpTo,
                repliedAt: $0.repliedAt, hasRoom: $0.hasRoom, supportedLevel: $0.supportedLevel)
        } ?? []
    }
}

/// What a group keeps in memory. Each part has a limit in the group's settings.
package struct GroupLoad: Hashable, Sendable {
    /// Slots that are known to be chosen and not applied.
    package let unapplied: Int
    /// Slots above the chosen index, up to the last one in the log.
    package let open: Int
    /// Applied entries that are still in memory.
    package let retained: Int
    package let logEntries: Int
    package let logBytes: Int
    /// Slots that this leader has proposed and that are not known to be chosen.
    package let unproven: Int
    /// Runs that arrived before the entries that they follow.
    package let earlyRuns: Int
    package let earlyBytes: Int
    /// Unacknowledged bytes on the way to a peer. This is the largest number for any peer.
    package let flightBytes: Int
    /// Claims that wait for a write to be synced.
    package let pendingClaims: Int

    /// Of a group that has no replica here.
    package static let none = GroupLoad(
        unapplied: 0, open: 0, retained: 0, logEntries: 0, logBytes: 0, unproven: 0, earlyRuns: 0, earlyBytes: 0, flightBytes: 0,
        pendingClaims: 0)
}

package struct PeerProgress: Hashable, Sendable {
    package let node: NodeID
    package let incarnation: Incarnation
    package let acknowledged: Slot
    package let appliedUpTo: Slot
    package let repliedAt: Instant?
    package let hasRoom: Bool
    /// The highest level that the peer's program supports, as far as it has said.
    package let supportedLevel: FeatureLevel
}
