import DecreeInvariants
import DecreePaxos
import DecreeSQLite

/// The ledger's `identity` row, which says which replica the ledger belongs to. It is written once. Afterwards only its boot count changes,
/// at each startup.
struct LedgerIdentity: Hashable {
    let owner: ReplicaOwner
    /// The replica's node, the random id of its directory (incarnation), and its current boot. The row stores only the boot's count. The
    /// boot's random number is in the SQL table `starts`.
    let replica: ReplicaIdentity
    /// The slot and hash of the backup that the replica was restored from, if any. The log begins after that slot.
    let restoreOrigin: BootstrapOrigin

    /// Returns the identity, or nil if the ledger has none yet. Throws if the row is damaged.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> LedgerIdentity? {
        guard let found = try readUnchecked(connection) else { return nil }
        guard let identity = found.identity, LedgerChecksum.of(identity) == found.checksum else {
            throw .ledgerDamaged(connection.path, "the identity row is not what this program wrote")
        }
        return identity
    }

    /// Returns the identity and its stored checksum, without comparing them, or nil if there is no row. The identity is nil if a column
    /// holds an invalid value.
    static func readUnchecked(_ connection: borrowing Connection) throws(StorageError) -> (identity: LedgerIdentity?, checksum: UInt64)? {
        let row = try connection.prepare(
            "SELECT cluster, node, node_id, shard, shard_id, incarnation, boot, origin_slot, origin_hash, checksum FROM identity")
        guard try row.step() else { return nil }
        guard let owner = ReplicaOwner(row), let incarnation = UInt64(row.text(5), radix: 16), let boot = row.count(6),
            let origin = row.count(7)
        else { return (nil, 0) }
        let replica = ReplicaIdentity(node: owner.node, incarnation: Incarnation(rawValue: incarnation), boot: Boot(rawValue: boot))
        let identity = LedgerIdentity(
            owner: owner, replica: replica, restoreOrigin: BootstrapOrigin(slot: Slot(origin), hash: row.unsigned(8)))
        return (identity, row.unsigned(9))
    }

    /// Writes the identity row of a new ledger, and records the replica's first boot in the SQL table `starts`.
    func insert(_ connection: borrowing Connection) throws(StorageError) {
        invariant(connection.isInTransaction, "the identity and its first start are written together")
        let statement = try connection.prepare(
            """
            INSERT INTO identity
                (id, cluster, node, node_id, shard, shard_id, incarnation, boot, origin_slot, origin_hash, checksum, created_at)
            VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, strftime('%Y-%m-%d %H:%M:%S', 'now'))
            """)
        try owner.bind(to: statement)
        try statement.run(
            with: replica.incarnation.description, replica.boot.count, restoreOrigin.slot.rawValue, restoreOrigin.hash,
            LedgerChecksum.of(self), from: 6)
        try BootHistoryTable.add(replica.boot, connection)
    }

    /// Increments the stored boot count, records this boot in the SQL table `starts`, and returns the updated identity. `number` is a
    /// random number that identifies this boot.
    func recordNextBoot(number: UInt32, _ connection: borrowing Connection) throws(StorageError) -> LedgerIdentity {
        invariant(connection.isInTransaction, "the boot count and its start are written together")
        let boot = Boot(count: replica.boot.count + 1, number: number)
        let next = LedgerIdentity(
            owner: owner, replica: ReplicaIdentity(node: replica.node, incarnation: replica.incarnation, boot: boot),
            restoreOrigin: restoreOrigin)
        try connection.prepare("UPDATE identity SET boot = ?1, checksum = ?2").run(with: boot.count, LedgerChecksum.of(next))
        try BootHistoryTable.add(boot, connection)
        return next
    }
}

extension ReplicaOwner {
    /// Decodes the owner from the columns 0 to 4 of a row. Returns nil if they hold invalid values.
    init?(_ row: borrowing Statement) {
        guard let node = UInt16(row.text(2)).map(NodeID.init(rawValue:)), let shard = UInt32(row.text(4)) else { return nil }
        self.init(cluster: row.text(0), nodeName: row.text(1), node: node, shardName: row.text(3), shard: ShardID(rawValue: shard))
    }

    /// Binds the cluster, the node's name and id, and the shard's name and id to the statement's parameters 1 to 5.
    func bind(to statement: borrowing Statement) throws(StorageError) {
        try statement.bind(cluster, at: 1)
        try statement.bind(nodeName, at: 2)
        try statement.bind(Int64(node.rawValue), at: 3)
        try statement.bind(shardName, at: 4)
        try statement.bind(Int64(shard.rawValue), at: 5)
    }
}
