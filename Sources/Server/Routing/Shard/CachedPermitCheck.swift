package import DecreeReplica

/// The cached result of checking that this node has a `ReadPermit` for a shard. It saves a connection from checking before every
/// read. The result is valid only for requests that arrived before the check. So the connection discards it when more requests arrive, and
/// after any command other than a read under this permit.
package struct CachedPermitCheck {
    /// The index in `Router.keyRangeExecutors` of the key range for which the permit was checked.
    let routerExecutorIndex: Int
    /// The shard whose permit was checked, as an index into the cluster's list of shards.
    package let shardOrdinal: Int
    /// The local replica's table. Nil if this node has no valid permit.
    package let localTable: PermittedTable?

    package init(routerExecutorIndex: Int, shardOrdinal: Int, localTable: PermittedTable?) {
        self.routerExecutorIndex = routerExecutorIndex
        self.shardOrdinal = shardOrdinal
        self.localTable = localTable
    }
}
