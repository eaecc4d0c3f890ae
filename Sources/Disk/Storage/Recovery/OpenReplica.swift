package import DecreePaxos
package import DecreeShardState

/// A replica's stores and recovered state, right after its directory was opened. The table is rolled forward to the newest slot that the
/// ledger knows to be chosen, except for the last entries. Those are postponed: the table applies them in the background, before it answers
/// any request.
///
/// If the ledger lacks rows for this, `appliedUpTo` is below `state.chosenUpTo`. A snapshot at `state.compactedUpTo` or above then has to
/// replace the table.
package struct OpenReplica: Sendable {
    /// The state that the Paxos core starts from. `state.entries` holds the log's rows above `state.chosenUpTo`.
    package let state: LedgerState
    /// The slot that the table will reach once it has applied the postponed entries at the end of the log.
    package let appliedUpTo: Slot
    /// The slot that the table has reached already. The table reports when it has also applied the postponed entries, up to `appliedUpTo`.
    package let rolledUpTo: Slot
    /// The shard's record of keys that move in splits and merges, as of slot `rolledUpTo`.
    package let transfers: KeyTransfers
    package let ledger: LedgerStore
    package let table: TableStore
    package let snapshots: SnapshotStore
}
