package import DecreePaxos
package import DecreeShardState

/// A replica's snapshots: files that hold the table at one slot, made for peers or received from them. Work on these files is interleaved
/// with the table's work in small steps, so that neither applying nor reading waits for long.
package protocol SnapshotPort: AnyObject {
    /// Provides the newest snapshot at slot `atLeast` or above. Makes one now if there is none, or if `mustBeNew` is set. The event
    /// `snapshotReadyToSend` follows, with nil if none can be made: the table is below `atLeast`, or the disk lacks free space.
    func findOrMakeSnapshot(atLeast: Slot, mustBeNew isFresh: Bool)
    /// Reads a chunk of a local snapshot. The event `snapshotChunkRead` follows, with nil if the snapshot has been deleted.
    func read(_ request: SnapshotChunkRequest)
    /// Stores a chunk of a peer's snapshot. The event `snapshotBytesStored` follows. The file is synced every few chunks. A chunk of a
    /// different snapshot than the last one begins a new transfer.
    func store(_ chunk: SnapshotChunk)
    /// Verifies a completely received snapshot, replaces the table with it, and applies the later log entries up to `replayThrough`. The
    /// event `snapshotInstalled` follows, or `snapshotRefused` if the snapshot was invalid and has been deleted.
    func install(slot: Slot, replayThrough: Slot)
    /// Tells storage that no peer could provide a snapshot, despite several rounds of requests. If the replica still has a former table
    /// that reopening might repair, the event `fileDamaged` follows.
    func noPeerHasSnapshot()
    /// Tells storage whether the rows of the local snapshot at `slot` match the other replicas' tables. No event follows.
    func recordVerificationResult(_ slot: Slot, _ judgement: SnapshotVerificationResult)
}

package enum SnapshotVerificationResult: Hashable, Sendable {
    /// A quorum had the same rows at the snapshot's slot. So the snapshot is trusted, and can be used to rebuild this replica's own table.
    case confirmedByQuorum
    /// Other replicas' tables contradict the snapshot, or each other, and no quorum agrees. The snapshot is deleted.
    case disputedWithoutQuorum
    /// A quorum of replicas had different rows at the snapshot's slot. The snapshot is deleted, and the table that it was made from is
    /// discarded.
    case contradictedByQuorum
    /// A backup tool has reported damaged rows in the snapshot. The replica reads the snapshot itself, and if it finds the damage too,
    /// checks the table from which the snapshot was made.
    case damageSuspected
}

package struct SnapshotChunkRequest: Hashable, Sendable {
    package let requestID: UInt64
    package let snapshotSlot: Slot
    package let offset: UInt64

    package init(requestID: UInt64, snapshotSlot: Slot, offset: UInt64) {
        self.requestID = requestID
        self.snapshotSlot = snapshotSlot
        self.offset = offset
    }
}

package struct SnapshotDescriptor: Hashable, Sendable {
    package let slot: Slot
    package let byteCount: UInt64
    package let fileHash: UInt64
    /// The hash of the snapshot's rows, which still has to be compared with other replicas. Nil once a quorum has confirmed it.
    package let rowsHashAwaitingQuorum: TableHash?

    package init(slot: Slot, byteCount: UInt64, fileHash: UInt64, rowsHashAwaitingQuorum: TableHash? = nil) {
        self.slot = slot
        self.byteCount = byteCount
        self.fileHash = fileHash
        self.rowsHashAwaitingQuorum = rowsHashAwaitingQuorum
    }
}
