/// What the driver has to do after an input.
package struct Output: Hashable, Sendable {
    /// A change to be made durable. Later writes may be merged into it before the ledger gets it.
    package var write: LedgerWrite?
    /// Messages that may leave at once. None of them rests on an unsynced write.
    package var messages: [Envelope] = []
    /// Newly chosen entries that are durable here. They follow without a gap on those of earlier outputs.
    package var apply: [SlottedEntry] = []
    package var reads: [LogRequest] = []
    /// Set only once. It stays valid until a snapshot has been installed.
    package var snapshotWanted: SnapshotNeed?
    package var notices: [Notice] = []
    package internal(set) var status = GroupStatus()

    package init() {}
}

/// The slots that this replica lacks are compacted, so a peer's snapshot has to replace its table.
package struct SnapshotNeed: Hashable, Sendable {
    /// The peer to ask first.
    package let peer: NodeID
    /// An older snapshot is of no use.
    package let atLeast: Slot
    /// This replica's own ledger provides the rows after the snapshot, up to here.
    package let replayThrough: Slot

    package init(peer: NodeID, atLeast: Slot, replayThrough: Slot) {
        self.peer = peer
        self.atLeast = atLeast
        self.replayThrough = replayThrough
    }
}
