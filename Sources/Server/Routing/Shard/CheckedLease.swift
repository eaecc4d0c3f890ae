package import DecreeReplica

/// The cached result of a lease check, which spares a connection a check for each read. It is valid only for requests that had arrived
/// before the check. So the connection drops it when more requests arrive, and after any command that was not an inline read.
package struct CheckedLease {
    /// The index of the router's executor for which the lease was checked.
    let lane: Int
    /// The ordinal of the shard whose lease was checked.
    package let shard: Int
    /// The table that may be read under the lease. Nil if the lease does not hold.
    package let table: LeasedTable?

    package init(lane: Int, shard: Int, table: LeasedTable?) {
        self.lane = lane
        self.shard = shard
        self.table = table
    }
}
