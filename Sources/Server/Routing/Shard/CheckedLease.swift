package import DecreeReplica

/// The last check of a lease for a connection's reads. It covers the requests that had arrived by then. So the connection drops it when more
/// requests arrive, and after any command that was not a read at once.
package struct CheckedLease {
    /// The router's lane of the keys.
    let lane: Int
    /// The ordinal of their shard.
    package let shard: Int
    /// Nil if the lease does not hold.
    package let table: LeasedTable?

    package init(lane: Int, shard: Int, table: LeasedTable?) {
        self.lane = lane
        self.shard = shard
        self.table = table
    }
}
