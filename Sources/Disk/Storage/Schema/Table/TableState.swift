import DecreeHashing
import DecreePaxos
import DecreeRows
import DecreeSQLite

/// The single `state` row of a table file: which replica the file belongs to, the last log slot that was applied to it, and its totals.
struct TableState: Hashable {
    let owner: ReplicaOwner
    let incarnation: Incarnation
    let fileGeneration: UInt64
    var appliedUpTo = Slot.none
    var keyCount: UInt64 = 0
    var keyCountsOfNonzeroDatabases = OtherDatabaseKeyCounts()
    /// How many keys in each Redis database have a TTL. Nil for a file of an older release that is read without an upgrade.
    var countsOfKeysWithTTL: TTLCounts? = TTLCounts()
    var largestRowID: UInt64 = 0
    /// The sum of the checksums of the keys' rows.
    var keyRowsChecksum: UInt64 = 0
    /// The leader's timestamp in the entry at `appliedUpTo`.
    var lastAppliedStamp = Stamp.zero
    /// Whether the table was copied from a peer, and its hash has not yet been confirmed by a quorum of replicas.
    var isUnverifiedCopyFromPeer = false
    /// The replicated clock by which keys expire, as of `appliedUpTo`, in milliseconds since 1970. Keys that expire by then no longer
    /// exist.
    var expiryClockMilliseconds: UInt64 = 0

    /// The checksum of this row. It leaves out the owner, which is verified against the ledger, and `keyRowsChecksum`, which is verified
    /// against the keys' rows. This is part of the disk format, and must never change.
    private var checksum: UInt64 {
        let numbers = [appliedUpTo.rawValue, keyCount, largestRowID, lastAppliedStamp.rawValue, expiryClockMilliseconds].reduce(
            0, Checksum.combine)
        return Checksum.of(Array("\(keyCountsOfNonzeroDatabases)/\(countsOfKeysWithTTL?.description ?? "")".utf8), seed: numbers)
    }

    /// Returns the `state` row, or nil if the file has none yet because nothing was ever applied to it. Throws if the row is damaged.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> TableState? {
        guard let found = try readUnchecked(connection) else { return nil }
        // Check the row's id too. No checksum covers it, and if it is not 1, SQLite would refuse the next update.
        guard found.isIntact, try connection.integer("SELECT id FROM state") == 1 else {
            throw .damaged(connection.path, "the state row is not what this program wrote")
        }
        return found.state
    }

    /// The row as stored, and whether it matches its checksum. Nil if there is no row.
    static func readUnchecked(_ connection: borrowing Connection) throws(StorageError) -> (state: TableState, isIntact: Bool)? {
        // Select NULL for the columns that the file lacks, since a snapshot of an older release is read without an upgrade.
        let present = try connection.rows("SELECT name FROM pragma_table_info('state')") { $0.text(0) }
        let newer = ["is_copy", "time", "other_databases", "ttl_counts", "state_checksum"].map { present.contains($0) ? $0 : "NULL" }
        let row = try connection.prepare(
            """
            SELECT cluster, node, node_id, shard, shard_id, incarnation, generation, applied_up_to, key_count, largest_id, rows_hash, stamp,
                \(newer.joined(separator: ", "))
            FROM state
            """)
        guard try row.step() else { return nil }
        guard let owner = ReplicaOwner(row), let incarnation = UInt64(row.text(5), radix: 16), let generation = row.count(6),
            let slot = row.count(7), let keyCount = row.count(8), let largestID = row.count(9)
        else { throw .damagedRow(id: 1, of: "state", in: connection.path) }
        let others = OtherDatabaseKeyCounts(row.text(14))
        let ttlCounts = TTLCounts(row.text(15))
        let state = TableState(
            owner: owner, incarnation: Incarnation(rawValue: incarnation), fileGeneration: generation, appliedUpTo: Slot(slot),
            keyCount: keyCount, keyCountsOfNonzeroDatabases: others ?? OtherDatabaseKeyCounts(),
            countsOfKeysWithTTL: row.isNull(15) ? nil : ttlCounts,
            largestRowID: largestID,
            keyRowsChecksum: row.unsigned(10), lastAppliedStamp: Stamp(rawValue: row.unsigned(11)),
            isUnverifiedCopyFromPeer: row.integer(12) == 1,
            expiryClockMilliseconds: row.unsigned(13))
        let checksum = row.optional(16) ?? state.checksum
        // Also check `keyCount <= largestID`, which must hold because each key has a row id of its own.
        return (state, others != nil && ttlCounts != nil && keyCount <= largestID && checksum == state.checksum)
    }

    static func backfillChecksum(_ connection: borrowing Connection) throws(StorageError) {
        guard let state = try readUnchecked(connection)?.state else { return }
        try connection.prepare("UPDATE state SET state_checksum = ?1").run(with: state.checksum)
    }

    /// Computes `ttl_counts` from the keys' rows, after the migration that added that column.
    static func backfillTTLCounts(_ connection: borrowing Connection) throws(StorageError) {
        var counts = TTLCounts()
        // Use the expiry index only if few rows have a TTL. It costs a random page read for each row, so otherwise a full scan reads much
        // less.
        let areFew: Bool =
            try connection.integer("SELECT 16 * count(*) < (SELECT key_count FROM state) FROM key_values WHERE expires_at IS NOT NULL") == 1
        let source = areFew ? "key_values" : "key_values NOT INDEXED"
        let rows: Statement = try connection.prepare(
            "SELECT key, expires_at, kind, CASE kind WHEN 1 THEN value END FROM \(source) WHERE expires_at IS NOT NULL")
        while try rows.step() {
            let ttl = RowTTL(rows.optional(1), Collection.Kind(column: rows.integer(2)), rows.bytes(3))
            counts.replace(nil, with: ttl, of: rows.bytes(0))
        }
        let update: Statement = try connection.prepare("UPDATE state SET ttl_counts = ?1")
        try update.bind(counts.description, at: 1)
        try update.run()
    }

    /// Throws unless this table file belongs to the replica's ledger: its owner, the random id of its directory (incarnation) and its file
    /// number (generation) must equal those in `expected`.
    func checkMatches(_ expected: TableState, path: String) throws(StorageError) {
        // Say that the file belongs to another replica only if its incarnation, the random id of a replica's directory, differs too. If
        // only the owner differs, the row is damaged.
        if incarnation != expected.incarnation { try owner.checkMatches(expected.owner, path: path) }
        guard owner == expected.owner, incarnation == expected.incarnation, fileGeneration == expected.fileGeneration else {
            throw StorageError(
                .damaged, "\(path) belongs to another incarnation of this replica than its ledger: it was copied, renamed or damaged")
        }
    }

    func insert(_ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            """
            INSERT INTO state (
                id, cluster, node, node_id, shard, shard_id, incarnation, generation, applied_up_to, key_count, largest_id)
            VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6, ?7, 0, 0, 0)
            """)
        try owner.bind(to: statement)
        try statement.run(with: incarnation.description, fileGeneration, from: 6)
        try updateRow(with: try connection.prepare(Self.updateSQL))
    }

    /// Overwrites the columns that say which replica the file belongs to. This turns a snapshot, even a peer's, into this replica's own
    /// table.
    func writeOwnerColumns(_ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            """
            UPDATE state SET
                cluster = ?1, node = ?2, node_id = ?3, shard = ?4, shard_id = ?5, incarnation = ?6, generation = ?7, is_copy = ?8
            """)
        try owner.bind(to: statement)
        try statement.run(with: incarnation.description, fileGeneration, Int64(isUnverifiedCopyFromPeer ? 1 : 0), from: 6)
    }

    /// The SQL that updates the `state` row. `updateRow(with:)` binds its parameters.
    static let updateSQL = """
        UPDATE state SET applied_up_to = ?1, key_count = ?2, largest_id = ?3, rows_hash = ?4, stamp = ?5, is_copy = ?6, time = ?7,
            other_databases = ?8, ttl_counts = ?9, state_checksum = ?10, machine_hash = \(AuxiliaryStateTables.combinedChecksumSQL)
        """

    func updateRow(with statement: borrowing Statement) throws(StorageError) {
        try statement.bind(appliedUpTo.rawValue, at: 1)
        try statement.bind(keyCount, at: 2)
        try statement.bind(largestRowID, at: 3)
        try statement.bind(keyRowsChecksum, at: 4)
        try statement.bind(lastAppliedStamp.rawValue, at: 5)
        try statement.bind(Int64(isUnverifiedCopyFromPeer ? 1 : 0), at: 6)
        try statement.bind(expiryClockMilliseconds, at: 7)
        try statement.bind(keyCountsOfNonzeroDatabases.description, at: 8)
        try statement.bind(countsOfKeysWithTTL?.description ?? "", at: 9)
        try statement.bind(checksum, at: 10)
        try statement.run()
    }
}
