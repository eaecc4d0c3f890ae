import Paxos
import Rows
import SQLite

/// The table's `state` row: the table's owner, and which slot it has reached.
struct TableState: Hashable {
    let owner: ReplicaOwner
    let incarnation: Incarnation
    let generation: UInt64
    var appliedUpTo = Slot.none
    var keyCount: UInt64 = 0
    var others = OtherDatabases()
    /// Nil for a file of an older release that is read without an upgrade.
    var ttlCounts: TTLCounts? = TTLCounts()
    var largestID: UInt64 = 0
    /// The sum of the checksums of the keys' rows.
    var rowsHash: UInt64 = 0
    /// The stamp of the entry at `appliedUpTo`.
    var stamp = Stamp.zero
    /// The table came from a peer, and no quorum has been found to have the same since.
    var isCopy = false
    /// The log's time at `appliedUpTo`, in milliseconds since 1970.
    var time: UInt64 = 0

    /// Nil if the file has no such row yet, because nothing was ever applied to it.
    static func read(_ connection: borrowing Connection, _ path: String) throws(StorageError) -> TableState? {
        guard let found = try stored(path, { () throws(SQLiteError) in try row(connection) }) else { return nil }
        guard var state = found else { throw .damaged(path, "the state row is not what this program writes") }
        (state.isCopy, state.time) = try stored(path) { () throws(SQLiteError) in
            (try newer("is_copy", in: connection) == 1, UInt64(bitPattern: try newer("time", in: connection)))
        }
        let others = try stored(path) { () throws(SQLiteError) in
            try has("other_databases", connection) ? connection.text("SELECT other_databases FROM state") ?? "" : ""
        }
        guard let others = OtherDatabases(others) else {
            throw .damaged(path, "the state row does not say how many keys each database has")
        }
        state.others = others
        let ttlText: String? = try stored(path) { () throws(SQLiteError) -> String? in
            try has("ttl_counts", connection) ? connection.text("SELECT ttl_counts FROM state") : nil
        }
        state.ttlCounts = ttlText.flatMap { TTLCounts($0) }
        guard ttlText == nil || state.ttlCounts != nil else { throw .damaged(path, "the state row does not say how many keys have a TTL") }
        return state
    }

    /// Counts the TTLs of a table that has not kept these counts so far.
    static func fillTTLCounts(_ connection: borrowing Connection) throws(SQLiteError) {
        var counts: TTLCounts = TTLCounts()
        // The index costs a random page for each row. Unless few rows have a TTL, one pass through the table reads much less.
        let areFew: Bool =
            try connection.integer("SELECT 16 * count(*) < (SELECT key_count FROM state) FROM key_values WHERE expires_at IS NOT NULL") == 1
        let source: String = areFew ? "key_values" : "key_values NOT INDEXED"
        let rows: Statement = try connection.prepare(
            "SELECT key, expires_at, kind, CASE kind WHEN 1 THEN value END FROM \(source) WHERE expires_at IS NOT NULL")
        while try rows.step() {
            let ttl: RowTTL? = RowTTL(rows.optional(1), Collection.Kind(column: rows.integer(2)), rows.bytes(3))
            counts.replace(nil, with: ttl, of: rows.bytes(0))
        }
        let update: Statement = try connection.prepare("UPDATE state SET ttl_counts = ?1")
        try update.bind(counts.description, at: 1)
        try update.run()
    }

    /// The columns that every release has. Nil if there is no row. The inner value is nil if the row holds values that no version writes.
    private static func row(_ connection: borrowing Connection) throws(SQLiteError) -> TableState?? {
        let row = try connection.prepare(
            """
            SELECT cluster, node, node_id, shard, shard_id, incarnation, generation, applied_up_to, key_count, largest_id, rows_hash, stamp
            FROM state
            """)
        guard try row.step() else { return nil }
        // Each key has an id of its own, so there are at least as many ids as keys.
        guard let owner = ReplicaOwner(row), let incarnation = UInt64(row.text(5), radix: 16), let generation = row.count(6),
            let slot = row.count(7), let keyCount = row.count(8), let largestID = row.count(9), keyCount <= largestID
        else { return .some(nil) }
        return TableState(
            owner: owner, incarnation: Incarnation(rawValue: incarnation), generation: generation, appliedUpTo: Slot(slot),
            keyCount: keyCount, largestID: largestID, rowsHash: row.unsigned(10), stamp: Stamp(rawValue: row.unsigned(11)))
    }

    /// A snapshot of an older release lacks the column, and is read without an upgrade. Its value is 0 then.
    private static func newer(_ column: String, in connection: borrowing Connection) throws(SQLiteError) -> Int64 {
        guard try has(column, connection) else { return 0 }
        return try connection.integer("SELECT \(column) FROM state") ?? 0
    }

    private static func has(_ column: String, _ connection: borrowing Connection) throws(SQLiteError) -> Bool {
        try connection.integer("SELECT count(*) FROM pragma_table_info('state') WHERE name = '\(column)'") == 1
    }

    func insert(_ connection: borrowing Connection) throws(SQLiteError) {
        let statement = try connection.prepare(
            """
            INSERT INTO state (
                id, cluster, node, node_id, shard, shard_id, incarnation, generation, applied_up_to, key_count, largest_id)
            VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, 0, 0, 0)
            """)
        try owner.bind(to: statement)
        try statement.run(with: incarnation.description, generation, from: 6)
    }

    /// Replaces the owner in the row. The table of another replica or of another incarnation becomes this one's.
    func writeOwner(_ connection: borrowing Connection) throws(SQLiteError) {
        let statement = try connection.prepare(
            """
            UPDATE state SET
                cluster = ?1, node = ?2, node_id = ?3, shard = ?4, shard_id = ?5, incarnation = ?6, generation = ?7, is_copy = ?8
            """)
        try owner.bind(to: statement)
        try statement.run(with: incarnation.description, generation, Int64(isCopy ? 1 : 0), from: 6)
    }

    static let update = """
        UPDATE state SET applied_up_to = ?1, key_count = ?2, largest_id = ?3, rows_hash = ?4, stamp = ?5, is_copy = ?6, time = ?7,
            other_databases = ?8, ttl_counts = ?9
        """

    func update(with statement: borrowing Statement) throws(SQLiteError) {
        try statement.bind(appliedUpTo.rawValue, at: 1)
        try statement.bind(keyCount, at: 2)
        try statement.bind(largestID, at: 3)
        try statement.bind(rowsHash, at: 4)
        try statement.bind(stamp.rawValue, at: 5)
        try statement.bind(Int64(isCopy ? 1 : 0), at: 6)
        try statement.bind(time, at: 7)
        try statement.bind(others.description, at: 8)
        try statement.bind(ttlCounts?.description ?? "", at: 9)
        try statement.run()
    }
}
