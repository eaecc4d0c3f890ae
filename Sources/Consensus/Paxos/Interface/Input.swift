/// An event that drives the `Group` state machine.
package enum Input: Hashable, Sendable {
    case received(Envelope)
    /// Commands to propose, at most `Group.proposalCapacity` of them. `stamp` is the leader's wall clock. The followers in `origins` have
    /// clients that wait for these commands, so they should learn early that the commands are chosen.
    case proposed([[UInt8]], stamp: Stamp, origins: [NodeID] = [])
    /// A deadline has passed. `random` is a new random number. If `mayCampaign` is false, the replica postpones its election, and a leader
    /// begins no handover. `hasManyActiveLeaders` is true if the node leads many groups that are not quiescent.
    case ticked(random: UInt64, mayCampaign: Bool = true, hasManyActiveLeaders: Bool = false)
    case ledgerSynced(SyncReceipt)
    case applied(upTo: Slot)
    /// The ledger has read the rows that `Output.reads` asked for.
    case ledgerRead(PeerLogRequest, LedgerReadResult)
    /// A snapshot has replaced the table, and the ledger's rows after it are applied. The ledger has recorded this durably.
    case snapshotInstalled(InstalledSnapshot)
    /// No peer could provide a snapshot, and none is being installed. If the group then stops waiting for one, the caller must not install
    /// one later.
    case snapshotNotFound
    /// Asks the leader to replace the member on the given node with the new, empty replica that last introduced itself from there.
    case replacementWanted(NodeID)
    /// Asks the leader to change the group's members to these nodes, one change at a time. Ascending.
    case membersWanted([NodeID])
    case hasNoReplica(NodeID)
    /// This node is running, and has yet to open its replica after its start.
    case peerIsOpening(NodeID)
    /// The disk's free space has fallen below its reserve, or risen above it again.
    case freeSpaceChanged(hasFreeSpace: Bool)
    /// The set of peers with a two-way stream to this node has changed.
    case streamsChanged(with: [NodeID])
    /// The stream to this node has closed, so its process may have ended.
    case streamClosed(NodeID)
    case readModeChanged(ReadMode?)
    /// The machine was paused, and the clock that measures leases stood still meanwhile.
    case machinePauseDetected
    /// Reads are waiting until a quorum confirms that this replica still leads, so it should send heartbeats now.
    case leadershipCheckWanted
    /// A command of this length is about to be proposed. The leader asks its followers for a longer lease.
    case longCommandAnnounced(byteCount: Int)
    /// Asks this replica, if it leads, to hand leadership over to the most suitable follower.
    case handoverWanted
    /// Ends quiescence, because the node's shared heartbeats no longer renew this group's lease.
    case quiescenceEndWanted
}

/// A request to read chosen rows from the ledger, for a peer that has asked for entries that are no longer in memory.
package struct PeerLogRequest: Hashable, Sendable {
    package let peer: NodeID
    package let from: Slot
    package let through: Slot
    /// How many messages of entries to send to the peer in a row, without further requests.
    let messageCount: Int

    package init(peer: NodeID, from: Slot, through: Slot, messageCount: Int = 1) {
        self.peer = peer
        self.from = from
        self.through = through
        self.messageCount = messageCount
    }
}

/// The ledger's answer to a `PeerLogRequest`.
package struct LedgerReadResult: Hashable, Sendable {
    /// The rows from the request's first slot on, without a gap. Empty if that slot is compacted.
    package let entries: [SlottedEntry]
    package let compactedUpTo: Slot

    package init(entries: [SlottedEntry], compactedUpTo: Slot) {
        self.entries = entries
        self.compactedUpTo = compactedUpTo
    }
}
