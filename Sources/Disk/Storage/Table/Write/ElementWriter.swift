import DecreeRows
import DecreeSQLite

/// Writes changes into a table's `element_rows` and `long_values`, inside a transaction of the caller.
struct ElementWriter: ~Copyable {
    private let put: Statement
    private let delete: Statement
    private let putLong: Statement
    private let deleteLong: Statement
    private let findLong: Statement

    /// With its subkey, a longer value might not fit into the part of a row that a page holds.
    private static let inlineBytesMax: Int = 768
    /// The elements of a larger collection are deleted in steps.
    private static let deletedAtOnceMax: UInt64 = 1000
    private static let elementsPerStep: Int = 2000
    private static let collectionsPerStep = 64
    private static let bytesPerStep: Int64 = 16 << 20
    private static let rowOverheadBytes: Int = 24

    init(_ connection: borrowing Connection) throws(StorageError) {
        let put = try connection.prepare(
            """
            INSERT INTO element_rows (place, value, collection, checksum, long_value) VALUES (?1, ?2, ?3, ?4, ?5)
            ON CONFLICT DO UPDATE SET value = excluded.value, checksum = excluded.checksum, long_value = excluded.long_value
            """)
        let delete = try connection.prepare("DELETE FROM element_rows WHERE collection = ?2 AND place = ?1")
        let putLong = try connection.prepare("INSERT INTO long_values (value) VALUES (?1)")
        let deleteLong = try connection.prepare(
            "DELETE FROM long_values WHERE id = (SELECT long_value FROM element_rows WHERE collection = ?2 AND place = ?1)")
        let findLong = try connection.prepare("SELECT EXISTS (SELECT 1 FROM long_values)")
        self.put = put
        self.delete = delete
        self.putLong = putLong
        self.deleteLong = deleteLong
        self.findLong = findLong
    }

    /// Deletes up to `limit` elements of the removed collections, and leaves the others to `removeStep`.
    borrowing func write(_ changes: RowChanges, removingAtMost limit: UInt64, _ connection: borrowing Connection) throws(StorageError) {
        guard !changes.elements.isEmpty || !changes.removedCollections.isEmpty else { return }
        let hasLongValues = try findLong.step() && findLong.integer(0) == 1
        findLong.reset()
        try remove(changes.removedCollections, limit: limit, hasLongValues: hasLongValues, connection)
        try makeRoom(for: changes, connection)
        for (collection, elements) in changes.elements.sorted(by: { $0.key < $1.key }) {
            let mayReplaceLong = hasLongValues && collection <= changes.largestIDBefore
            for (place, value) in elements.entries {
                if mayReplaceLong { try Self.run(deleteLong, place, collection) }
                if let value { try write(value, at: place, of: collection) } else { try Self.run(delete, place, collection) }
            }
        }
    }

    private borrowing func write(_ value: Bytes, at place: Bytes, of collection: UInt64) throws(StorageError) {
        let isLong = value.count > Self.inlineBytesMax
        if isLong { try put.bind(putLong.binding(value, at: 1) { () throws(StorageError) in try putLong.runInserting() }, at: 5) }
        let inline: Bytes = isLong ? [] : value
        // `binding` is generic, and would reset the statement twice more. `run` resets it also if it fails.
        try place.span.withUnsafeBytes { (placeBytes) throws(StorageError) in
            try inline.span.withUnsafeBytes { (valueBytes) throws(StorageError) in
                try put.bind(placeBytes, at: 1)
                try put.bind(valueBytes, at: 2)
                try put.bind(collection, at: 3)
                try put.bind(Element.checksum(place, value), at: 4)
                try put.run()
            }
        }
    }

    private static func run(_ statement: borrowing Statement, _ place: Bytes, _ collection: UInt64) throws(StorageError) {
        try place.span.withUnsafeBytes { (place) throws(StorageError) in
            try statement.bind(place, at: 1)
            try statement.bind(collection, at: 2)
            try statement.run()
        }
    }

    private borrowing func remove(_ collections: [Collection], limit: UInt64, hasLongValues: Bool, _ connection: borrowing Connection)
        throws(StorageError)
    {
        guard !collections.isEmpty else { return }
        let long = try connection.prepare("DELETE FROM long_values WHERE id IN (SELECT long_value FROM element_rows WHERE collection = ?1)")
        let rows = try connection.prepare("DELETE FROM element_rows WHERE collection = ?1")
        let later = try connection.prepare("INSERT OR IGNORE INTO removed_collections (collection) VALUES (?1)")
        var room = limit
        for collection in collections {
            guard collection.count <= min(room, Self.deletedAtOnceMax) else {
                try later.run(with: collection.id)
                continue
            }
            room -= collection.count
            if hasLongValues { try long.run(with: collection.id) }
            try rows.run(with: collection.id)
        }
    }

    /// Deletes twice as much of removed collections as a batch adds. The steps between batches alone would fall behind a lasting load.
    private borrowing func makeRoom(for changes: RowChanges, _ connection: borrowing Connection) throws(StorageError) {
        var owed: Int = 2 * changes.elements.values.reduce(0) { $0 + $1.byteCount + $1.count * Self.rowOverheadBytes }
        while owed > 0, let collection = try nextRemoved(connection) { owed -= try removeSome(of: collection, connection) }
    }

    /// Deletes a part of a large removed collection, or several small ones.
    borrowing func removeStep(_ connection: borrowing Connection) throws(StorageError) {
        var byteCount = 0
        for _ in 0..<Self.collectionsPerStep where byteCount < Self.elementsPerStep * Self.rowOverheadBytes {
            guard let collection = try nextRemoved(connection) else { return }
            byteCount += try removeSome(of: collection, connection)
        }
    }

    /// A collection whose elements wait to be deleted.
    borrowing func nextRemoved(_ connection: borrowing Connection) throws(StorageError) -> UInt64? {
        try connection.integer("SELECT collection FROM removed_collections LIMIT 1").map { UInt64(bitPattern: $0) }
    }

    /// Deletes the first elements of a collection that `removed_collections` names, and that name with the last one. Returns their size in bytes.
    private borrowing func removeSome(of collection: UInt64, _ connection: borrowing Connection) throws(StorageError) -> Int {
        let first = try connection.rows(
            """
            SELECT place, (SELECT length(value) FROM long_values WHERE id = long_value), length(value) FROM element_rows
            WHERE collection = \(collection) ORDER BY place LIMIT \(Self.elementsPerStep)
            """
        ) { (place: $0.bytes(0), longBytes: $0.integer(1), inlineBytes: $0.integer(2)) }
        var count = 0
        var byteCount = Int64(0)
        for (place, longBytes, inlineBytes) in first where byteCount < Self.bytesPerStep {
            if longBytes > 0 { try Self.run(deleteLong, place, collection) }
            count = count + 1
            byteCount = byteCount + longBytes + inlineBytes + Int64(place.count + Self.rowOverheadBytes)
        }
        if count > 0 {
            try Self.run(
                connection.prepare("DELETE FROM element_rows WHERE collection = ?2 AND place <= ?1"), first[count - 1].place, collection)
        }
        if count == first.count, count < Self.elementsPerStep {
            try connection.execute("DELETE FROM removed_collections WHERE collection = \(collection)")
        }
        return Int(byteCount)
    }
}
