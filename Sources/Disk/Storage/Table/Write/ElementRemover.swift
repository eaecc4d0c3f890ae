import DecreeInvariants
import DecreeRows
import DecreeSQLite

/// Deletes the elements of removed collections, inside one transaction of the caller. It limits how many pages it changes, since the
/// transaction has to fit on a nearly full disk. The SQL table `removed_collections` lists the collections whose elements are left for
/// later transactions.
struct ElementRemover {
    /// How many more pages this transaction is allowed to change, counted in half pages.
    private var remainingBudgetInHalfPages: Int64

    /// A removed collection with at most this many elements is deleted by the batch that removes it. A larger one is deleted in steps.
    private static let smallCollectionElementsMax: Int64 = 1000
    private static let elementsPerStep = 2000
    private static let collectionsPerStep = 64
    private static let bytesPerStep: Int64 = 16 << 20
    private static let rowOverheadBytes = 24

    init(pagesMax: Int) { remainingBudgetInHalfPages = 2 * Int64(pagesMax) }

    /// Estimates a deletion's cost in half pages changed. An element costs 1, since a page holds at least two neighbouring elements. A long
    /// value costs 6, since it may lie anywhere and SQLite rebalances three pages to delete it.
    private static func deletionCostInHalfPages(elements: Int64, longValues: Int64) -> Int64 { elements + 6 * longValues }

    /// Deletes elements of removed collections within a batch's transaction. First it deletes the small collections that the batch removes.
    /// From large removed collections it then deletes twice as many bytes as the batch adds, because deleting only between batches would
    /// fall behind under sustained load.
    mutating func deleteAsPartOfBatch(of changes: RowChanges, _ connection: borrowing Connection) throws(StorageError) {
        try removeSmallCollections(changes.removedCollectionIDs, connection)
        var owed = 2 * changes.elementChangesByCollection.values.reduce(0) { $0 + $1.byteCount + $1.count * Self.rowOverheadBytes }
        while owed > 0, remainingBudgetInHalfPages > 0, let collection = try Self.nextCollectionToDelete(connection) {
            owed -= try deleteChunkReturningBytes(of: collection, connection)
        }
    }

    /// Deletes a limited number of elements while no batch is being written: part of one large removed collection, or several small ones.
    mutating func deleteSomeBetweenBatches(_ connection: borrowing Connection) throws(StorageError) {
        invariant(connection.isInTransaction, "elements and their long values are deleted in one transaction")
        var byteCount = 0
        for _ in 0..<Self.collectionsPerStep
        where remainingBudgetInHalfPages > 0 && byteCount < Self.elementsPerStep * Self.rowOverheadBytes {
            guard let collection = try Self.nextCollectionToDelete(connection) else { return }
            byteCount += try deleteChunkReturningBytes(of: collection, connection)
        }
    }

    /// Returns the id of a removed collection whose elements are still in the file, or nil if there is none.
    static func nextCollectionToDelete(_ connection: borrowing Connection) throws(StorageError) -> UInt64? {
        try connection.integer("SELECT collection FROM removed_collections LIMIT 1").map { UInt64(bitPattern: $0) }
    }

    /// Deletes the elements of the small collections among `collections`, and lists the others in `removed_collections` for later. It
    /// measures a collection by counting its rows in the file. The collection's stored count can be too low: it omits a stream's pending
    /// entries, and elements that were removed earlier in the same batch.
    private mutating func removeSmallCollections(_ collections: [UInt64], _ connection: borrowing Connection) throws(StorageError) {
        guard !collections.isEmpty else { return }
        let count = try connection.prepare(
            """
            SELECT count(*), count(long_value)
            FROM (SELECT long_value FROM element_rows WHERE collection = ?1 LIMIT \(Self.smallCollectionElementsMax + 1))
            """)
        let long = try connection.prepare("DELETE FROM long_values WHERE id IN (SELECT long_value FROM element_rows WHERE collection = ?1)")
        let rows = try connection.prepare("DELETE FROM element_rows WHERE collection = ?1")
        let later = try connection.prepare("INSERT OR IGNORE INTO removed_collections (collection) VALUES (?1)")
        for collection in collections {
            try count.bind(collection, at: 1)
            _ = try count.step()
            let (elements, longValues) = (count.integer(0), count.integer(1))
            count.reset()
            let cost = Self.deletionCostInHalfPages(elements: elements, longValues: longValues)
            guard elements <= Self.smallCollectionElementsMax, cost <= remainingBudgetInHalfPages else {
                try later.run(with: collection)
                continue
            }
            remainingBudgetInHalfPages -= cost
            if longValues > 0 { try long.run(with: collection) }
            try rows.run(with: collection)
        }
    }

    /// Deletes the first elements of a collection that is listed in `removed_collections`, and unlists it once none are left. Returns the
    /// size of the deleted elements in bytes.
    private mutating func deleteChunkReturningBytes(of collection: UInt64, _ connection: borrowing Connection) throws(StorageError) -> Int {
        let first = try connection.rows(
            """
            SELECT place, (SELECT length(value) FROM long_values WHERE id = long_value), length(value) FROM element_rows
            WHERE collection = \(collection) ORDER BY place LIMIT \(Self.elementsPerStep)
            """
        ) { (place: $0.bytes(0), longBytes: $0.integer(1), inlineBytes: $0.integer(2)) }
        var count = 0
        var byteCount = Int64(0)
        for (place, longBytes, inlineBytes) in first where remainingBudgetInHalfPages > 0 && byteCount < Self.bytesPerStep {
            count += 1
            byteCount += longBytes + inlineBytes + Int64(place.count + Self.rowOverheadBytes)
            remainingBudgetInHalfPages -= Self.deletionCostInHalfPages(elements: 1, longValues: longBytes > 0 ? 1 : 0)
        }
        if count > 0 { try Self.deleteElements(through: first[count - 1].place, of: collection, connection) }
        if count == first.count, count < Self.elementsPerStep {
            try connection.execute("DELETE FROM removed_collections WHERE collection = \(collection)")
        }
        return Int(byteCount)
    }

    private static func deleteElements(through place: [UInt8], of collection: UInt64, _ connection: borrowing Connection)
        throws(StorageError)
    {
        let elements = "element_rows WHERE collection = ?1 AND place <= ?2"
        try connection.prepare("DELETE FROM long_values WHERE id IN (SELECT long_value FROM \(elements))").run(with: collection, place)
        try connection.prepare("DELETE FROM \(elements)").run(with: collection, place)
    }
}
