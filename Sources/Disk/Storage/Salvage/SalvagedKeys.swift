import DecreeSQLite

/// Copies the rows of keys into a fresh table, and finds out which keys are missing or outdated. It has two sources of evidence: the hash
/// and key count in the state row, and SQLite's index of the keys.
struct SalvagedKeys: ~Copyable {
    private let insertKey: Statement
    private let insertIndexEntry: Statement
    /// The sum of the copied rows' checksums.
    private(set) var copiedRowsHash: UInt64 = 0
    private(set) var highestKeyModifiedSlot: UInt64 = 0
    /// The sums of the damaged rows' stored checksums, and of their recomputed checksums. Damage changes either a row's checksum or its
    /// data, so one of the sums may be the original. If that sum accounts for the mismatch with the state row's hash, all other rows are
    /// present and current.
    private var damagedRowsChecksumTotals: (stored: UInt64, computed: UInt64) = (0, 0)
    /// Whether a key was found in two used pages, which shows that the file mixes pages of different ages.
    private var hasDuplicateKeys = false

    /// The SQL condition for a row that is not in the salvaged key index (the SQL table `listed`). Index entries have no checksums and may
    /// be damaged, so a row from a page in use counts as listed if either its key or its id is there. For a possibly deleted row
    /// (`doubtful_keys`), both must match.
    private static let notInIndexCondition = """
        NOT EXISTS (SELECT 1 FROM listed WHERE listed.key = key_values.key AND listed.id = key_values.id)
        AND (id IN doubtful_keys OR key NOT IN (SELECT key FROM listed) AND id NOT IN (SELECT id FROM listed))
        """

    init(_ connection: borrowing Connection) throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE notes.listed (key BLOB PRIMARY KEY, id INTEGER) WITHOUT ROWID;
            CREATE TABLE notes.damaged_keys (id INTEGER PRIMARY KEY, key BLOB);
            CREATE TABLE notes.doubtful_keys (id INTEGER PRIMARY KEY)
            """)
        let insert = try connection.prepare("INSERT OR IGNORE INTO key_values VALUES (?, ?, ?, ?, ?, ?, ?, ?)")
        let list = try connection.prepare("INSERT INTO listed VALUES (?1, ?2) ON CONFLICT DO UPDATE SET id = max(id, ?2)")
        self.insertKey = insert
        self.insertIndexEntry = list
    }

    /// Copies a key's row. Of two rows with the same key or id, the one that was written at the later slot stays.
    mutating func add(_ row: RawRecord, isPossiblyDeleted isDoubtful: Bool, _ connection: borrowing Connection) throws(StorageError) {
        try row.bind(to: insertKey)
        if try insertKey.runReturningChangeCount() == 0 {
            hasDuplicateKeys = hasDuplicateKeys || !isDoubtful
            let older = try connection.prepare(
                "DELETE FROM key_values WHERE (id = ?1 OR key = ?2) AND modified_slot < ?3 RETURNING checksum")
            try row.bind(to: older, columnCount: 2)
            try older.bind(row.integer(5), at: 3)
            while try older.step() { copiedRowsHash &-= older.unsigned(0) }
            try row.bind(to: insertKey)
            guard try insertKey.runReturningChangeCount() > 0 else { return }
        }
        copiedRowsHash &+= row.unsignedInteger(7)
        highestKeyModifiedSlot = max(highestKeyModifiedSlot, row.keyModifiedSlot)
        if isDoubtful { try connection.prepare("INSERT OR IGNORE INTO doubtful_keys VALUES (?1)").run(with: row.unsignedRowID) }
    }

    mutating func record(damagedRow row: RawRecord, _ connection: borrowing Connection) throws(StorageError) {
        damagedRowsChecksumTotals.stored &+= row.unsignedInteger(7)
        damagedRowsChecksumTotals.computed &+= row.computedKeyRowChecksum
        try connection.prepare("INSERT OR IGNORE INTO damaged_keys VALUES (?1, ?2)").run(with: row.unsignedRowID, row.bytes(1))
    }

    func record(indexEntry entry: RawRecord) throws(StorageError) { try insertIndexEntry.run(with: entry.bytes(0), entry.integer(1)) }

    /// Compares the copied keys with the state row and the key index, drops the keys that had been deleted, and returns the losses.
    /// `hasDestroyedRows` means that some pages of `key_values` are unreadable, which explains missing keys and a hash mismatch.
    mutating func reconcileWithStateRowAndIndex(
        statedHash: UInt64?, statedCount: Int?, hasDestroyedRows: Bool, _ connection: borrowing Connection
    )
        throws(StorageError) -> TableLosses
    {
        var losses = TableLosses()
        guard copiedRowsHash != statedHash else { return losses }
        let isIndexWhole = try Self.rowCount("listed", connection) == statedCount
        if isIndexWhole { losses.keysSkippedAsDeleted = try dropKeysNotInIndex(connection) }
        guard copiedRowsHash != statedHash else { return losses }
        let unlisted = isIndexWhole ? "" : "UNION ALL SELECT key FROM damaged_keys WHERE id NOT IN (SELECT id FROM listed)"
        let listed = "SELECT key FROM listed WHERE id NOT IN (SELECT id FROM key_values)"
        try losses.lostKeys.add(
            selectedBy: "SELECT key FROM (\(listed) \(unlisted)) WHERE key NOT IN (SELECT key FROM key_values)", connection)
        let missingCount = try (statedCount ?? 0) - Self.rowCount("key_values", connection)
        losses.lostKeys.count = max(losses.lostKeys.count, missingCount)
        guard copiedRowsHash &+ damagedRowsChecksumTotals.stored != statedHash,
            copiedRowsHash &+ damagedRowsChecksumTotals.computed != statedHash
        else {
            return losses
        }
        try losses.possiblyStaleKeys.add(selectedBy: "SELECT key FROM doubtful_keys JOIN key_values USING (id)", connection)
        // The damaged rows do not explain the hash mismatch. Rows may be lost without trace, or some copied rows may be old versions.
        losses.mayHaveOutdatedValues = true
        losses.isLostKeyCountExact =
            isIndexWhole || hasDestroyedRows && missingCount > 0 && !hasDuplicateKeys && losses.keysSkippedAsDeleted.count == 0
        return losses
    }

    /// Deletes the copied keys that are not in the key index. Returns only those that came from pages in use, since it is normal for free
    /// space to hold the remains of deleted rows.
    private mutating func dropKeysNotInIndex(_ connection: borrowing Connection) throws(StorageError) -> TableLosses.KeyTally {
        var deleted = TableLosses.KeyTally()
        let rows = try connection.prepare("SELECT key, checksum, id IN doubtful_keys FROM key_values WHERE \(Self.notInIndexCondition)")
        while try rows.step() {
            copiedRowsHash &-= rows.unsigned(1)
            if rows.integer(2) == 0 { deleted.add(rows.bytes(0)) }
        }
        try connection.execute("DELETE FROM key_values WHERE \(Self.notInIndexCondition)")
        return deleted
    }

    private static func rowCount(_ table: String, _ connection: borrowing Connection) throws(StorageError) -> Int {
        Int(try connection.integer("SELECT count(*) FROM \(table)") ?? 0)
    }
}
