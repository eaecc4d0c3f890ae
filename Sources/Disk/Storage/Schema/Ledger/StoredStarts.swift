import DecreeHashing
import DecreePaxos
import DecreeSQLite

/// The rows of `starts`: this replica's starts, which peers may remember.
enum StoredStarts {
    /// How many starts the ledger keeps. It can't check what a peer remembers of an older one. It then believes the peer, and this replica stops
    /// voting.
    static let keptMax: UInt64 = 10_000

    /// Call it inside the transaction that counts the boot.
    static func add(_ boot: Boot, _ connection: borrowing Connection) throws(StorageError) {
        let insert = try connection.prepare("INSERT OR REPLACE INTO starts (boot, number, checksum) VALUES (?1, ?2, ?3)")
        try insert.run(with: boot.count, Int64(boot.number), checksum(boot))
        guard boot.count > keptMax else { return }
        try connection.execute("DELETE FROM starts WHERE boot <= \(boot.count - keptMax)")
    }

    /// Ascending.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [Boot] {
        let starts: [Boot]? = try connection.checkedRows("SELECT boot, number, checksum FROM starts ORDER BY boot") { row in
            guard let count = row.count(0), let number = UInt32(exactly: row.integer(1)) else { return nil }
            let boot = Boot(count: count, number: number)
            return checksum(boot) == row.unsigned(2) ? boot : nil
        }
        guard let starts else { throw .ledgerDamaged(connection.path, "its starts are not what this program wrote") }
        return starts
    }

    /// Adds the row of a ledger that has only counted its boots so far.
    static func fill(_ connection: borrowing Connection) throws(StorageError) {
        guard let boot = try connection.integer("SELECT boot FROM starts") else { return }
        try add(Boot(count: UInt64(boot), number: 0), connection)
    }

    private static func checksum(_ boot: Boot) -> UInt64 { Checksum.combine(boot.count, UInt64(boot.number)) }
}

/// The rows of `peer_starts`: what this replica remembers of its peers.
enum StoredPeers {
    static func write(_ memory: PeerMemory, _ connection: borrowing Connection) throws(StorageError) {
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

    /// Ascending by node.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [PeerMemory] {
        let damage = "what it remembers of its peers is not what this program wrote"
        let peers = try connection.checkedRows(
            "SELECT node_id, incarnation, boot, number, promised_round, checksum FROM peer_starts ORDER BY node_id", memory)
        guard let peers else { throw .ledgerDamaged(connection.path, damage) }
        return peers
    }

    private static func memory(_ row: borrowing Statement) -> PeerMemory? {
        guard let node = UInt16(exactly: row.integer(0)), let incarnation = UInt64(row.text(1), radix: 16), let boot = row.count(2),
            let number = UInt32(exactly: row.integer(3)), let round = row.count(4)
        else { return nil }
        let replica = ReplicaIdentity(
            node: NodeID(rawValue: node), incarnation: Incarnation(rawValue: incarnation), boot: Boot(count: boot, number: number))
        let memory = PeerMemory(replica: replica, promised: round == 0 ? .zero : Ballot(round: round, node: replica.node))
        return checksum(memory) == row.unsigned(5) ? memory : nil
    }

    private static func checksum(_ memory: PeerMemory) -> UInt64 {
        var state = Checksum.combine(UInt64(memory.replica.node.rawValue), memory.replica.incarnation.rawValue)
        state = Checksum.combine(state, memory.replica.boot.rawValue)
        return Checksum.combine(state, memory.promised.round)
    }
}

/// The row of `older_copy`: the node that remembers more of this replica than its directory holds.
enum StoredReporter {
    static func write(_ reporter: NodeID, _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute(
            "INSERT OR REPLACE INTO older_copy VALUES (1, \(reporter.rawValue), strftime('%Y-%m-%d %H:%M:%S', 'now'))")
    }

    static func read(_ connection: borrowing Connection) throws(StorageError) -> NodeID? {
        let reporter = try connection.integer("SELECT witness_id FROM older_copy")
        return reporter.flatMap { UInt16(exactly: $0) }.map { NodeID(rawValue: $0) }
    }
}
