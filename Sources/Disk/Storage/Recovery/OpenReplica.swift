package import DecreePaxos
package import DecreeShardState

/// A replica's stores and recovered state, right after its directory was opened. The table has applied the chosen log entries, except for
/// the last few. It applies those in the background, before it answers any request.
///
/// If the ledger has lost or compacted entries that the table still needs, the replay ends early:
/// `backgroundReplayLastSlot` is below `ledgerState.chosenUpTo`. A peer's snapshot at `ledgerState.compactedUpTo` or
/// above then has to replace the table.
package struct OpenReplica: Sendable {
    /// The state that the Paxos core starts from. Its `entries` are the log's entries above its `chosenUpTo`.
    package let ledgerState: LedgerState
    /// The slot that the table will reach once it has applied the last chosen entries, which startup leaves to the background.
    package let backgroundReplayLastSlot: Slot
    /// The last slot that the table had applied when it was opened. The table sends an event once it reaches `backgroundReplayLastSlot`.
    package let appliedUpToAtOpen: Slot
    /// The shard's record of key ranges that move in splits and merges, as of slot `appliedUpToAtOpen`.
    package let keyTransfers: KeyTransfers
    package let ledger: LedgerStore
    package let table: TableStore
    package let snapshots: SnapshotStore
}
