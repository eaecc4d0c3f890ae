/// What the caller of `Group.step` has to do after an input.
package struct Output: Hashable, Sendable {
    /// A change to be made durable. Later writes may be merged into it before the ledger gets it.
    package var write: LedgerWrite?
    /// Messages that may be sent immediately. None of them depends on an unsynced write.
    package var messages: [Envelope] = []
    /// Newly chosen entries for the table to apply. They are synced in this replica's ledger, and follow the earlier ones without a gap.
    package var apply: [SlottedEntry] = []
    package var reads: [PeerLogRequest] = []
    /// A request to fetch a snapshot. It appears in one output only, and stays valid until a snapshot has been installed.
    package var snapshotWanted: RequiredSnapshot?
    package var notices: [Notice] = []
    package internal(set) var status = GroupStatus()

    package init() {}
}

/// A request for a peer's snapshot to replace this replica's table, because the slots that it lacks are compacted.
package struct RequiredSnapshot: Hashable, Sendable {
    /// The peer to ask first.
    package let peer: NodeID
    package let atLeast: Slot
    /// The last slot to replay from this replica's own ledger on top of the snapshot.
    package let replayThrough: Slot

    package init(peer: NodeID, atLeast: Slot, replayThrough: Slot) {
        self.peer = peer
        self.atLeast = atLeast
        self.replayThrough = replayThrough
    }
}
