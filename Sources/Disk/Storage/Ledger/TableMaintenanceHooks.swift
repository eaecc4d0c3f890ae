/// The calls that the ledger's periodic maintenance makes to the replica's table. The table's code already depends on the ledger's, so this
/// protocol avoids a dependency cycle.
protocol TableMaintenanceHooks: AnyObject, Sendable {
    /// Writes the table's pending changes and syncs them. The ledger calls this on a full disk, since it can delete log entries only once
    /// the table holds them durably.
    func flushAndCheckpoint()
    /// Starts an integrity check of the table if `decree verify` has left a marker file to say that it may be damaged.
    func verifyIfMarkedAsDamaged()
}
