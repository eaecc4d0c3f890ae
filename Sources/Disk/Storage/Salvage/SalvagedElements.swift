import DecreeRows
import DecreeSQLite

/// Copies the elements of collections into a fresh table. A collection is kept only if its elements' checksums add up to the hash in its
/// key's row. An incomplete one is dropped, since its metadata (counts, ranks, consumer groups) would not match the remaining elements.
struct SalvagedElements: ~Copyable {
    private let insertElement: Statement
    private let insertLongValue: Statement
    private let selectElements: Statement

    init(_ connection: borrowing Connection) throws(StorageError) {
        try connection.execute(
            """
            CREATE TABLE notes.doubtful_elements (collection INTEGER, place BLOB, PRIMARY KEY (collection, place)) WITHOUT ROWID;
            CREATE TABLE notes.kept_collections (collection INTEGER PRIMARY KEY);
            CREATE TABLE notes.kept_values (id INTEGER PRIMARY KEY)
            """)
        let insert = try connection.prepare("INSERT OR IGNORE INTO element_rows VALUES (?, ?, ?, ?, ?)")
        let insertLong = try connection.prepare("INSERT OR IGNORE INTO long_values VALUES (?, ?)")
        let select = try connection.prepare("SELECT place, value, checksum FROM elements WHERE collection = ?1")
        self.insertElement = insert
        self.insertLongValue = insertLong
        self.selectElements = select
    }

    /// Copies one element of a collection. Returns false if the collection already has an element with that subkey.
    @discardableResult
    func add(_ row: RawRecord, isPossiblyDeleted isDoubtful: Bool, _ connection: borrowing Connection) throws(StorageError) -> Bool {
        try row.bind(to: insertElement)
        guard try insertElement.runReturningChangeCount() > 0 else { return false }
        guard isDoubtful else { return true }
        try connection.prepare("INSERT OR IGNORE INTO doubtful_elements VALUES (?1, ?2)").run(with: row.integer(0), row.bytes(1))
        return true
    }

    func add(longValue row: RawRecord) throws(StorageError) {
        try row.bind(to: insertLongValue)
        try insertLongValue.run()
    }

    /// Fills incomplete collections with a peer's elements. These count as possibly deleted, since the peer may be at another slot. The ids
    /// of long values differ between replicas, so each peer's ids are offset into a separate range, selected by the peer's `number`.
    func copyLostElements(from peer: DamagedTable, number: Int, _ connection: borrowing Connection) throws(StorageError) {
        var incomplete: Set<UInt64> = []
        let rows = try connection.prepare("SELECT value FROM key_values WHERE kind > 0")
        while try rows.step() {
            guard let own = Collection(kind: .set, bytes: rows.bytes(0)), try !tryRepairByRemovingStrays(own, connection) else { continue }
            incomplete.insert(own.id)
        }
        guard !incomplete.isEmpty else { return }
        try deleteDamagedElements(of: incomplete, connection)
        let offset = Int64(number) << 48
        let renumber = try connection.prepare("UPDATE element_rows SET long_value = ?3 WHERE collection = ?1 AND place = ?2")
        var wantedValues: Set<Int64> = []
        var scan = try RecordScanner(peer.pages)
        try scan.visitUsedPages { (row, _) throws(StorageError) in
            guard RecordKind(row) == .collectionElement, incomplete.contains(row.unsignedInteger(0)),
                try add(row, isPossiblyDeleted: true, connection), !row.isNull(4)
            else { return }
            try renumber.run(with: row.integer(0), row.bytes(1), row.integer(4) &+ offset)
            wantedValues.insert(row.integer(4))
        }
        guard !wantedValues.isEmpty else { return }
        scan = try RecordScanner(peer.pages)
        try scan.visitUsedPages { (row, _) throws(StorageError) in
            guard RecordKind(row) == .longValue, let id = row.rowID.map(Int64.init), wantedValues.contains(id) else { return }
            try insertLongValue.run(with: id &+ offset, row.bytes(1))
        }
    }

    /// Deletes the elements that fail their checksums. Only those with long values can, since all others were verified before copying.
    private func deleteDamagedElements(of collections: Set<UInt64>, _ connection: borrowing Connection) throws(StorageError) {
        let delete = try connection.prepare("DELETE FROM element_rows WHERE collection = ?1 AND place = ?2")
        for collection in collections.sorted() {
            var damaged: [[UInt8]] = []
            try selectElements.bind(collection, at: 1)
            while try selectElements.step() { if !isSelectedElementIntact { damaged.append(selectElements.bytes(0)) } }
            selectElements.reset()
            for place in damaged { try delete.run(with: collection, place) }
        }
    }

    private var isSelectedElementIntact: Bool {
        Element.checksum(selectElements.bytes(0), selectElements.bytes(1)) == selectElements.unsigned(2)
    }

    /// Tries to make a collection's elements match its hash, by deleting those that may not belong to it. Returns whether they match now.
    func tryRepairByRemovingStrays(_ collection: Collection, _ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard case let excess = try checksumSumMinusHash(of: collection), excess != 0 else { return true }
        let delete = "DELETE FROM element_rows WHERE collection = ?1 AND"
        // If one element's checksum accounts for the whole mismatch, delete that element. It may belong to another collection, since an
        // element's collection id is not covered by any checksum.
        if let excess { try connection.prepare("\(delete) checksum = ?2").run(with: collection.id, excess) }
        guard try self.checksumSumMinusHash(of: collection) != 0 else { return true }
        try connection.prepare("\(delete) place IN (SELECT place FROM doubtful_elements WHERE collection = ?1)").run(with: collection.id)
        return try self.checksumSumMinusHash(of: collection) == 0
    }

    /// Drops the keys whose collections are incomplete, and the elements that belong to no key. It keeps `drafts`: intact collections that
    /// unfinished commands are still building, and that have no key yet. Returns the largest id of a kept collection.
    func dropIncompleteCollections(
        keepingUnfinished drafts: [Collection], lostKeys lost: inout TableLosses.KeyTally, _ connection: borrowing Connection
    )
        throws(StorageError) -> UInt64
    {
        let keep = try connection.prepare("INSERT OR IGNORE INTO kept_collections VALUES (?1)")
        let drop = try connection.prepare("DELETE FROM key_values WHERE id = ?1")
        let rows = try connection.prepare("SELECT id, key, value FROM key_values WHERE kind > 0 ORDER BY modified_slot DESC, id")
        while try rows.step() {
            // Only the collection's id and hash are needed, so any kind will do for decoding it.
            if let own = Collection(kind: .set, bytes: rows.bytes(2)),
                try tryRepairByRemovingStrays(drafts.first { $0.id == own.id } ?? own, connection)
            {
                try keep.bind(own.id, at: 1)
                // If two keys refer to the same collection, keep only the newer key. The older one is the name from before a `RENAME`, read
                // from an outdated page.
                if try keep.runReturningChangeCount() > 0 { continue }
            }
            lost.add(rows.bytes(1))
            try drop.run(with: rows.integer(0))
        }
        for draft in drafts { try keep.run(with: draft.id) }
        try connection.execute(
            """
            DELETE FROM element_rows WHERE collection NOT IN kept_collections;
            INSERT OR IGNORE INTO kept_values SELECT long_value FROM element_rows WHERE long_value IS NOT NULL;
            DELETE FROM long_values WHERE id NOT IN kept_values
            """)
        return UInt64(clamping: try connection.integer("SELECT max(collection) FROM kept_collections") ?? 0)
    }

    /// Returns the sum of the elements' checksums minus the collection's hash, which is 0 if they match. Returns nil if an element is
    /// damaged.
    private func checksumSumMinusHash(of collection: Collection) throws(StorageError) -> UInt64? {
        defer { selectElements.reset() }
        try selectElements.bind(collection.id, at: 1)
        var sum: UInt64 = 0
        while try selectElements.step() {
            guard isSelectedElementIntact else { return nil }
            sum &+= selectElements.unsigned(2)
        }
        return sum &- collection.hash
    }
}
