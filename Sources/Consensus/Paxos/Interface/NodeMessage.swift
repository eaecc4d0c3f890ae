/// A message between two nodes that covers many of their groups. It may be lost, duplicated, delayed and reordered.
package enum NodeMessage: Hashable, Sendable {
    case heartbeat(NodeHeartbeat)
    case reply(NodeHeartbeatReply)
    case round(RoundMessage)
}

/// Identifies a group in the shared heartbeats of one process. After a restart, the number may belong to another group.
package struct HeartbeatGroupID: Hashable, Sendable {
    /// Identifies the process. It is chosen at random on each start.
    package let process: UInt64
    package let number: UInt16

    package init(process: UInt64, number: UInt16) {
        self.process = process
        self.number = number
    }
}

/// A reading of one process's clock. It is meaningless to any other process, since the machine may have rebooted in between.
package struct ProcessTime: Hashable, Sendable {
    package let process: UInt64
    package let instant: Instant

    package init(process: UInt64, instant: Instant) {
        self.process = process
        self.instant = instant
    }
}

/// One heartbeat from a node for all the idle groups that it leads. It replaces each group's own heartbeat.
package struct NodeHeartbeat: Hashable, Sendable {
    package let sentAt: ProcessTime
    package let lease: TimeSpan
    /// The groups that ask for a lease.
    package let groups: GroupBitSet
    /// The receiver's last clock reading (`NodeHeartbeatReply.probe`), echoed so that it can bound the staleness of its tables.
    package let echoedProbe: ProcessTime?
    /// Renewals of the receiver's read leases. Nil if it holds none in these groups.
    package let readGrants: NodeReadGrants?
    /// Nil if all groups ask for a lease.
    package let withoutLease: GroupsWithoutLease?

    package init(
        sentAt: ProcessTime, lease: TimeSpan, groups: GroupBitSet, echoedProbe: ProcessTime?, readGrants: NodeReadGrants? = nil,
        withoutLease: GroupsWithoutLease? = nil
    ) {
        self.sentAt = sentAt
        self.lease = lease
        self.groups = groups
        self.echoedProbe = echoedProbe
        self.readGrants = readGrants
        self.withoutLease = withoutLease
    }
}

/// The groups of a `NodeHeartbeat` that have `reads: quorum`, and so ask for no lease.
package struct GroupsWithoutLease: Hashable, Sendable {
    package let groups: GroupBitSet
    /// Like `NodeHeartbeat.echoedProbe`, but older: without a lease, a quorum has to confirm the leader after the probe has arrived.
    package let echoedProbe: ProcessTime?

    package init(groups: GroupBitSet, echoedProbe: ProcessTime?) {
        self.groups = groups
        self.echoedProbe = echoedProbe
    }
}

/// Renews the receiving node's read leases in all `groups`, like a separate `ReadGrant` for each group. The leases count from the
/// heartbeat's `echoedProbe`.
package struct NodeReadGrants: Hashable, Sendable {
    package private(set) var lease: TimeSpan
    package private(set) var groups: GroupBitSet

    package init(lease: TimeSpan, groups: GroupBitSet = GroupBitSet()) {
        self.lease = lease
        self.groups = groups
    }

    /// Adds a group. All groups share one lease duration, the shortest one added.
    mutating func insert(_ number: UInt16, lease span: TimeSpan) {
        lease = min(lease, span)
        groups.insert(number)
    }
}

package struct NodeHeartbeatReply: Hashable, Sendable {
    /// Echoes the `sentAt` of the heartbeat that this message answers.
    package let sentAt: ProcessTime
    /// The groups, out of those in the heartbeat, that are still quiescent at the sender. It renews the leases that they ask for.
    package let groups: GroupBitSet
    /// A reading of the sender's clock. The receiver echoes it, which tells the sender how fresh its tables are.
    package let probe: ProcessTime

    package init(sentAt: ProcessTime, groups: GroupBitSet, probe: ProcessTime) {
        self.sentAt = sentAt
        self.groups = groups
        self.probe = probe
    }
}

/// A bit set of `HeartbeatGroupID` numbers.
package struct GroupBitSet: Hashable, Sendable {
    package private(set) var bytes: [UInt8]

    package init(bytes: [UInt8] = []) { self.bytes = bytes }

    package func contains(_ number: UInt16) -> Bool { Int(number / 8) < bytes.count && bytes[Int(number / 8)] & 1 << (number % 8) != 0 }

    mutating func insert(_ number: UInt16) {
        while bytes.count <= Int(number / 8) { bytes.append(0) }
        bytes[Int(number / 8)] |= 1 << (number % 8)
    }
}
