import DecreeRows
import DecreeSQLite

/// Writes changes into a table's `element_rows` and `long_values`, inside a transaction of the caller.
struct ElementWriter: ~Copyable {
    private let upsertElement: Statement
    private let deleteElement: Statement
    private let insertLongValue: Statement
    private let deleteLongValue: Statement
    private let selectHasLongValues: Statement

    /// The longest value that is stored in the element's own row. A longer one goes into `long_values`, since with its subkey it might
    /// spill onto an overflow page.
    private static let inRowValueBytesMax: Int = 768

    init(_ connection: borrowing Connection) throws(StorageError) {
        let put = try connection.prepare(
            """
            INSERT INTO element_rows (place, value, collection, checksum, long_value) VALUES (?1, ?2, ?3, ?4, ?5)
            ON CONFLICT DO UPDATE SET value = excluded.value, checksum = excluded.checksum, long_value = excluded.long_value
            WHERE \(InPlaceUpdateRule.condition(newValue: "excluded.value"))
            """)
        let delete = try connection.prepare("DELETE FROM element_rows WHERE collection = ?2 AND place = ?1")
        let putLong = try connection.prepare("INSERT INTO long_values (value) VALUES (?1)")
        let deleteLong = try connection.prepare(
            "DELETE FROM long_values WHERE id = (SELECT long_value FROM element_rows WHERE collection = ?2 AND place = ?1)")
        let findLong = try connection.prepare("SELECT EXISTS (SELECT 1 FROM long_values)")
        self.upsertElement = put
        self.deleteElement = delete
        self.insertLongValue = putLong
        self.deleteLongValue = deleteLong
        self.selectHasLongValues = findLong
    }

    borrowing func write(_ changes: RowChanges) throws(StorageError) {
        guard !changes.elementChangesByCollection.isEmpty else { return }
        let hasLongValues = try selectHasLongValues.step() && selectHasLongValues.integer(0) == 1
        selectHasLongValues.reset()
        for (collection, elements) in changes.elementChangesByCollection.sorted(by: { $0.key < $1.key }) {
            let mayReplaceLong = hasLongValues && collection <= changes.largestRowIDBeforeChanges
            for (place, value) in elements.entries {
                if mayReplaceLong { try Self.bindAndRun(deleteLongValue, place, collection) }
                if let value { try write(value, at: place, of: collection) } else { try Self.bindAndRun(deleteElement, place, collection) }
            }
        }
    }

    private borrowing func write(_ value: Bytes, at place: Bytes, of collection: UInt64) throws(StorageError) {
        var longValueID: Int64?
        if value.count > Self.inRowValueBytesMax {
            longValueID = try insertLongValue.binding(value, at: 1) { () throws(StorageError) in try insertLongValue.runReturningRowID() }
        }
        let inline = longValueID == nil ? value : []
        let checksum = Element.checksum(place, value)
        if try tryUpsertElement(inline, longValueID, checksum, at: place, of: collection) { return }
        try Self.bindAndRun(deleteElement, place, collection)
        guard try tryUpsertElement(inline, longValueID, checksum, at: place, of: collection) else {
            throw .missingRow(id: collection, of: "element_rows", in: upsertElement.path)
        }
    }

    /// Inserts or updates an element. Returns false, and changes nothing, if its old value is much longer (`InPlaceUpdateRule`).
    private borrowing func tryUpsertElement(
        _ inline: Bytes, _ longValueID: Int64?, _ checksum: UInt64, at place: Bytes, of collection: UInt64
    )
        throws(StorageError) -> Bool
    {
        // Bind the parameters directly, since the generic helper `binding` would reset the statement twice more. That is safe, because
        // `run` resets the statement even if it fails.
        try place.span.withUnsafeBytes { (placeBytes) throws(StorageError) in
            try inline.span.withUnsafeBytes { (valueBytes) throws(StorageError) in
                try upsertElement.bind(placeBytes, at: 1)
                try upsertElement.bind(valueBytes, at: 2)
                try upsertElement.bind(collection, at: 3)
                try upsertElement.bind(checksum, at: 4)
                if let longValueID { try upsertElement.bind(longValueID, at: 5) }
                return try upsertElement.runReturningChangeCount() == 1
            }
        }
    }

    private static func bindAndRun(_ statement: borrowing Statement, _ place: Bytes, _ collection: UInt64) throws(StorageError) {
        try place.span.withUnsafeBytes { (place) throws(StorageError) in
            try statement.bind(place, at: 1)
            try statement.bind(collection, at: 2)
            try statement.run()
        }
    }
}
