/// Everything that can happen to a replica.
package enum Input: Hashable, Sendable {
    case received(Envelope)
    /// At most as many commands as `Group.proposalCapacity` says. `stamp` is the leader's wall clock.
    /// The followers among `origins` have clients that wait for these commands, and are to learn early that they are chosen.
    case proposed([[UInt8]], stamp: Stamp, origins: [NodeID] = [])
    /// A deadline has passed. `random` is a new random number. Without `mayCampaign`, the replica backs off from an election, and
    /// a leader begins no handover. `isCrowded` says that the node leads many groups that are not quiescent.
    case ticked(random: UInt64, mayCampaign: Bool = true, isCrowded: Bool = false)
    case persisted(SyncReceipt)
    case applied(upTo: Slot)
    /// Rows that `Output.reads` asked for.
    case ledgerRead(LogRequest, LogRows)
    /// A snapshot has become the table, and the ledger's rows after it are applied. The ledger has recorded this durably.
    case snapshotInstalled(InstalledSnapshot)
    /// No peer has provided a snapshot, and none is being installed. If the group awaits none afterwards, none may be installed.
    case snapshotNotFound
    /// Replace this node's member by the newest life that has introduced itself there, if this replica leads.
    case replacementWanted(NodeID)
    /// Give the group these members, one change after the other, if this replica leads. Ascending.
    case membersWanted([NodeID])
    /// This node has said that it has no replica of the group.
    case hasNoReplica(NodeID)
    /// Whether this replica's disk has free space beyond its reserve.
    case freeSpaceChanged(hasFreeSpace: Bool)
    /// The nodes that this node has streams with, in both directions.
    case streamsChanged(with: [NodeID])
    /// The stream to this node has closed, so its process may have ended.
    case streamClosed(NodeID)
    case readsChanged(ReadMode)
    /// The machine was paused, and so was the clock that leases are counted on.
    case pauseNoticed
    /// Reads wait for a proof that this replica still leads. Ask a quorum now.
    case confirmationWanted
    /// A command of this length is about to be proposed. The leader asks its followers for a longer lease.
    case longCommandComes(byteCount: Int)
    /// Hand leadership over to the most current peer, if this replica leads.
    case handoverWanted
    /// The node's heartbeats do not renew the lease of this quiescent group any more.
    case wakeWanted
}

/// A request for chosen rows that a peer has asked for and that memory no longer holds.
package struct LogRequest: Hashable, Sendable {
    package let peer: NodeID
    package let from: Slot
    package let through: Slot
    /// How many messages of rows to send, one after the other.
    let runs: Int

    package init(peer: NodeID, from: Slot, through: Slot, runs: Int = 1) {
        self.peer = peer
        self.from = from
        self.through = through
        self.runs = runs
    }
}

/// The ledger's answer to a `LogRequest`.
package struct LogRows: Hashable, Sendable {
    /// The rows from the request's first slot on, without a gap. Empty if that slot is compacted.
    package let entries: [SlottedEntry]
    package let compactedUpTo: Slot

    package init(entries: [SlottedEntry], compactedUpTo: Slot) {
        self.entries = entries
        self.compactedUpTo = compactedUpTo
    }
}
