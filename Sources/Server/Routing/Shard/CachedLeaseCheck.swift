package import DecreeReplica

/// The cached result of checking that this node holds a lease for reading a shard locally. It saves a connection from checking before every
/// read. The result is valid only for requests that arrived before the check. So the connection discards it when more requests arrive, and
/// after any command other than a read under this lease.
package struct CachedLeaseCheck {
    /// The index in `Router.keyRangeExecutors` of the key range for which the lease was checked.
    let routerExecutorIndex: Int
    /// The shard whose lease was checked, as an index into the cluster's list of shards.
    package let shardOrdinal: Int
    /// The local replica's data, which may be read under the lease. Nil if this node has no valid lease.
    package let leasedLocalTable: LeasedTable?

    package init(routerExecutorIndex: Int, shardOrdinal: Int, leasedLocalTable: LeasedTable?) {
        self.routerExecutorIndex = routerExecutorIndex
        self.shardOrdinal = shardOrdinal
        self.leasedLocalTable = leasedLocalTable
    }
}
