/// What two nodes send each other for all their quiescent groups at once. It may be lost, duplicated, delayed and reordered.
package enum NodeMessage: Hashable, Sendable {
    case heartbeat(NodeHeartbeat)
    case reply(NodeHeartbeatReply)
}

/// How one process of a node names a group in its heartbeats. The next process may give the number to another group.
package struct GroupTicket: Hashable, Sendable {
    /// Drawn at random for each start.
    package let process: UInt64
    package let number: UInt16

    package init(process: UInt64, number: UInt16) {
        self.process = process
        self.number = number
    }
}

/// A moment on the clock of one process. It means nothing to another one, whose machine may have been restarted.
package struct ProcessTime: Hashable, Sendable {
    package let process: UInt64
    package let instant: Instant

    package init(process: UInt64, instant: Instant) {
        self.process = process
        self.instant = instant
    }
}

/// Replaces a heartbeat of each group that it names. Their leaders held their leases when it was sent.
package struct NodeHeartbeat: Hashable, Sendable {
    package let sentAt: ProcessTime
    package let lease: TimeSpan
    package let groups: GroupSet
    /// The last probe of the receiver that has arrived.
    package let answeredProbe: ProcessTime?
    /// Nil unless the receiver holds a read lease in one of the groups.
    package let readGrants: NodeReadGrants?

    package init(sentAt: ProcessTime, lease: TimeSpan, groups: GroupSet, answeredProbe: ProcessTime?, readGrants: NodeReadGrants? = nil) {
        self.sentAt = sentAt
        self.lease = lease
        self.groups = groups
        self.answeredProbe = answeredProbe
        self.readGrants = readGrants
    }
}

/// Replaces a `ReadGrant` of each group that it names. The leases count from the heartbeat's answered probe.
package struct NodeReadGrants: Hashable, Sendable {
    package private(set) var lease: TimeSpan
    package private(set) var groups: GroupSet

    package init(lease: TimeSpan, groups: GroupSet = GroupSet()) {
        self.lease = lease
        self.groups = groups
    }

    /// All groups get the shortest of their leases.
    mutating func insert(_ number: UInt16, lease span: TimeSpan) {
        lease = min(lease, span)
        groups.insert(number)
    }
}

package struct NodeHeartbeatReply: Hashable, Sendable {
    /// The heartbeat's `sentAt`.
    package let sentAt: ProcessTime
    /// The heartbeat's groups in which the sender grants the lease.
    package let groups: GroupSet
    /// The sender's clock. It asks how fresh the sender's tables are.
    package let probe: ProcessTime

    package init(sentAt: ProcessTime, groups: GroupSet, probe: ProcessTime) {
        self.sentAt = sentAt
        self.groups = groups
        self.probe = probe
    }
}

/// Numbers of tickets, one bit for each.
package struct GroupSet: Hashable, Sendable {
    package private(set) var bytes: [UInt8]

    package init(bytes: [UInt8] = []) { self.bytes = bytes }

    package func contains(_ number: UInt16) -> Bool { Int(number / 8) < bytes.count && bytes[Int(number / 8)] & 1 << (number % 8) != 0 }

    mutating func insert(_ number: UInt16) {
        while bytes.count <= Int(number / 8) { bytes.append(0) }
        bytes[Int(number / 8)] |= 1 << (number % 8)
    }
}
