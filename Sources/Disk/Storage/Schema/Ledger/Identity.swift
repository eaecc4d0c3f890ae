import DecreePaxos
import DecreeSQLite

/// The ledger's `identity` row: the ledger's owner. It is written once; each start only increments its boot.
struct Identity: Hashable {
    let owner: ReplicaOwner
    /// As read from the row it lacks the random number of its start, which is in the table `starts`.
    let replica: ReplicaIdentity
    /// The backup that the replica was restored from, if any. The log begins after it.
    let origin: Origin

    /// Nil if the ledger has no identity yet.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> Identity? {
        guard let found = try row(connection) else { return nil }
        guard let identity = found.identity, LedgerChecksum.of(identity) == found.checksum else {
            throw .ledgerDamaged(connection.path, "the identity row is not what this program wrote")
        }
        return identity
    }

    /// The row as stored, and its checksum. The identity is nil if the row holds values that no version writes.
    static func row(_ connection: borrowing Connection) throws(StorageError) -> (identity: Identity?, checksum: UInt64)? {
        let row = try connection.prepare(
            "SELECT cluster, node, node_id, shard, shard_id, incarnation, boot, origin_slot, origin_hash, checksum FROM identity")
        guard try row.step() else { return nil }
        guard let owner = ReplicaOwner(row), let incarnation = UInt64(row.text(5), radix: 16), let boot = row.count(6),
            let origin = row.count(7)
        else { return (nil, 0) }
        let replica = ReplicaIdentity(node: owner.node, incarnation: Incarnation(rawValue: incarnation), boot: Boot(rawValue: boot))
        let identity = Identity(owner: owner, replica: replica, origin: Origin(slot: Slot(origin), hash: row.unsigned(8)))
        return (identity, row.unsigned(9))
    }

    /// Call it inside a transaction.
    func insert(_ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            """
            INSERT INTO identity
                (id, cluster, node, node_id, shard, shard_id, incarnation, boot, origin_slot, origin_hash, checksum, created_at)
            VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, strftime('%Y-%m-%d %H:%M:%S', 'now'))
            """)
        try owner.bind(to: statement)
        try statement.run(
            with: replica.incarnation.description, replica.boot.count, origin.slot.rawValue, origin.hash, LedgerChecksum.of(self), from: 6)
        try StoredStarts.add(replica.boot, connection)
    }

    /// Call it inside a transaction. `number` is random, drawn for this start.
    func nextBoot(number: UInt32, _ connection: borrowing Connection) throws(StorageError) -> Identity {
        let boot = Boot(count: replica.boot.count + 1, number: number)
        let next = Identity(
            owner: owner, replica: ReplicaIdentity(node: replica.node, incarnation: replica.incarnation, boot: boot), origin: origin)
        try connection.prepare("UPDATE identity SET boot = ?1, checksum = ?2").run(with: boot.count, LedgerChecksum.of(next))
        try StoredStarts.add(boot, connection)
        return next
    }
}

extension ReplicaOwner {
    /// From the columns 0 to 4. Nil if they hold values that no version writes.
    init?(_ row: borrowing Statement) {
        guard let node = UInt16(row.text(2)).map(NodeID.init(rawValue:)), let shard = UInt32(row.text(4)) else { return nil }
        self.init(cluster: row.text(0), nodeName: row.text(1), node: node, shardName: row.text(3), shard: ShardID(rawValue: shard))
    }

    /// Binds the owner to the parameters 1 to 5.
    func bind(to statement: borrowing Statement) throws(StorageError) {
        try statement.bind(cluster, at: 1)
        try statement.bind(nodeName, at: 2)
        try statement.bind(Int64(node.rawValue), at: 3)
        try statement.bind(shardName, at: 4)
        try statement.bind(Int64(shard.rawValue), at: 5)
    }
}
