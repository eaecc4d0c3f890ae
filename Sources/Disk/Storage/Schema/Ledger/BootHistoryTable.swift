import DecreeHashing
import DecreePaxos
import DecreeSQLite

/// Reads and writes the ledger's SQL table `starts`, which has one row for each boot of this replica. If a peer remembers a boot that is
/// not listed, this directory was rolled back to an older copy (docs/internals/rollback.md).
enum BootHistoryTable {
    /// The number of boots that the ledger remembers. If a peer reports an older boot of this replica, the replica can't verify it. It then
    /// assumes that its directory was rolled back to an older copy, and stops voting.
    static let bootsKeptMax: UInt64 = 10_000

    /// Records a boot, and deletes all but the newest `bootsKeptMax`. This must run in the transaction that increments the boot count in
    /// `identity`, so that the two always agree.
    static func add(_ boot: Boot, _ connection: borrowing Connection) throws(StorageError) {
        let insert = try connection.prepare("INSERT OR REPLACE INTO starts (boot, number, checksum) VALUES (?1, ?2, ?3)")
        try insert.run(with: boot.count, Int64(boot.number), checksum(boot))
        guard boot.count > bootsKeptMax else { return }
        try connection.execute("DELETE FROM starts WHERE boot <= \(boot.count - bootsKeptMax)")
    }

    /// Returns the recorded boots of this replica, oldest first. Throws if a row is damaged.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [Boot] {
        let starts: [Boot]? = try connection.rowsIfAllValid("SELECT boot, number, checksum FROM starts ORDER BY boot") { row in
            guard let count = row.count(0), let number = UInt32(exactly: row.integer(1)) else { return nil }
            let boot = Boot(count: count, number: number)
            return checksum(boot) == row.unsigned(2) ? boot : nil
        }
        guard let starts else { throw .ledgerDamaged(connection.path, "its starts are not what this program wrote") }
        return starts
    }

    /// Adds a checksum to the single row that the schema migration inserted into the new SQL table `starts`. That row records the last boot
    /// under an older release. Such boots had no random number, so 0 is stored instead.
    static func backfillChecksum(_ connection: borrowing Connection) throws(StorageError) {
        guard let boot = try connection.integer("SELECT boot FROM starts") else { return }
        try add(Boot(count: UInt64(boot), number: 0), connection)
    }

    private static func checksum(_ boot: Boot) -> UInt64 { Checksum.combine(boot.count, UInt64(boot.number)) }
}

/// Reads and writes the ledger's SQL table `peer_starts`: the last known boot of each peer, and the highest ballot that this replica has
/// promised to it.
enum PeerBootTable {
    static func write(_ memory: StoredPeerRecord, _ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            """
            INSERT OR REPLACE INTO peer_starts (node_id, incarnation, boot, number, promised_round, checksum)
            VALUES (?1, ?2, ?3, ?4, ?5, ?6)
            """)
        let replica = memory.replica
        try statement.run(
            with: Int64(replica.node.rawValue), replica.incarnation.description, replica.boot.count, Int64(replica.boot.number),
            memory.promised.round, checksum(memory))
    }

    /// Returns each peer's last known boot and the ballot promised to it, ascending by node. Throws if a row is damaged.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [StoredPeerRecord] {
        let damage = "what it remembers of its peers is not what this program wrote"
        let peers = try connection.rowsIfAllValid(
            "SELECT node_id, incarnation, boot, number, promised_round, checksum FROM peer_starts ORDER BY node_id", decode)
        guard let peers else { throw .ledgerDamaged(connection.path, damage) }
        return peers
    }

    private static func decode(_ row: borrowing Statement) -> StoredPeerRecord? {
        guard let node = UInt16(exactly: row.integer(0)), let incarnation = UInt64(row.text(1), radix: 16), let boot = row.count(2),
            let number = UInt32(exactly: row.integer(3)), let round = row.count(4)
        else { return nil }
        let replica = ReplicaIdentity(
            node: NodeID(rawValue: node), incarnation: Incarnation(rawValue: incarnation), boot: Boot(count: boot, number: number))
        let memory = StoredPeerRecord(replica: replica, promised: round == 0 ? .zero : Ballot(round: round, node: replica.node))
        return checksum(memory) == row.unsigned(5) ? memory : nil
    }

    private static func checksum(_ memory: StoredPeerRecord) -> UInt64 {
        var state = Checksum.combine(UInt64(memory.replica.node.rawValue), memory.replica.incarnation.rawValue)
        state = Checksum.combine(state, memory.replica.boot.rawValue)
        return Checksum.combine(state, memory.promised.round)
    }
}

/// Reads and writes the ledger's SQL table `older_copy`. It has a row only if this replica's directory was found to be rolled back to an
/// older copy. The row names the peer that proved this by remembering a later state.
enum RollbackEvidenceTable {
    static func write(_ reporter: NodeID, _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute(
            "INSERT OR REPLACE INTO older_copy VALUES (1, \(reporter.rawValue), strftime('%Y-%m-%d %H:%M:%S', 'now'))")
    }

    static func read(_ connection: borrowing Connection) throws(StorageError) -> NodeID? {
        let reporter = try connection.integer("SELECT witness_id FROM older_copy")
        return reporter.flatMap { UInt16(exactly: $0) }.map { NodeID(rawValue: $0) }
    }
}
