package import DecreePaxos
package import DecreeShardState

/// A replica's open files. The table is rolled forward to the newest slot that the ledger knows to be chosen, except for the last entries. The table
/// applies those before it answers any request.
///
/// If the ledger lacks rows for this, `appliedUpTo` is below `state.chosenUpTo`. A snapshot at `state.compactedUpTo` or above then has to replace the
/// table.
package struct OpenReplica: Sendable {
    /// `state.entries` holds the log's rows above `state.chosenUpTo`.
    package let state: LedgerState
    /// The slot that the table reaches with the last entries.
    package let appliedUpTo: Slot
    /// The slot that the table has reached without the last entries. It reports when it has applied them.
    package let rolledUpTo: Slot
    /// As of `rolledUpTo`.
    package let transfers: KeyTransfers
    package let ledger: LedgerStore
    package let table: TableStore
    package let snapshots: SnapshotStore
}
