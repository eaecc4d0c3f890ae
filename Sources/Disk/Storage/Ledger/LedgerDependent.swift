/// What the ledger's periodic maintenance asks of the replica's table. The table uses the ledger, so the ledger knows it only through this.
protocol LedgerDependent: AnyObject, Sendable {
    /// Makes the table durable while the disk is full, so that the log's rows can be deleted.
    func makeDurable()
    /// Has the table checked if `decree verify` has marked it as suspect.
    func lookForSuspectMark()
}
