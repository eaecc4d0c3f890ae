/// Whether the ledger says that this replica may have granted a lease. Only then does the next start wait for that lease to end, so no
/// leader may count a grant until the record is synced (docs/internals/leases.md, "Restarts").
enum GrantRecord: Hashable, Sendable {
    /// The ledger has no record, or a write that removes it has been issued.
    case absent
    case beingWritten
    case durable
}
