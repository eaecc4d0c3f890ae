/// The calls that the ledger's periodic maintenance makes to the replica's table. The table's code depends on the ledger's, so this
/// protocol avoids a cycle.
protocol LedgerDependent: AnyObject, Sendable {
    /// Makes the table durable while the disk is full, so that the log's rows can be deleted.
    func makeDurable()
    /// Starts a check of the table if `decree verify` has marked it as suspect.
    func checkIfMarkedSuspect()
}
