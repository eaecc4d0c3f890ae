import DecreeRows
import DecreeSQLite

/// Reads all rows of a table again and again, a few at a time. So it finds what the disk has changed before a client needs it.
struct TableScrub: ~Copyable {
    private let page: Statement
    private let elements: Statement
    /// The id of the last row that was read.
    private var position: UInt64 = 0
    /// The last element that was read; nil while the rows are read.
    private var element: (collection: UInt64, subkey: [UInt8])?

    static let rowsPerStep = 100
    /// A step also ends after this many bytes.
    static let bytesPerStep = 1 << 20

    /// A larger table takes more steps at a time, so that up to 128 GiB a pass takes no longer than one over 8 GiB.
    static func stepsAtOnce(tableBytes: Int) -> Int { min(1 + tableBytes / (8 << 30), 16) }

    init(_ connection: borrowing Connection) throws(StorageError) {
        let page = try connection.prepare("SELECT \(ReadStatements.checkedColumns) FROM key_values WHERE id > ?1 ORDER BY id LIMIT ?2")
        let elements = try connection.prepare(
            """
            SELECT collection, place, value, checksum FROM elements WHERE (collection, place) > (?2, ?1) ORDER BY collection, place LIMIT ?3
            """)
        self.page = page
        self.elements = elements
    }

    /// Throws `corrupt` if a row is damaged. Returns whether that was the last row; the next step starts again with the first.
    mutating func step() throws(StorageError) -> Bool {
        if let last = element {
            try checkElements(after: last)
            return element == nil
        }
        defer { page.reset() }
        try page.bind(position, at: 1)
        try page.bind(Int64(Self.rowsPerStep), at: 2)
        var byteCount = 0
        var rowCount = 0
        while byteCount < Self.bytesPerStep, try page.step() {
            position = page.unsigned(0)
            rowCount += 1
            byteCount += try ReadStatements.check(page).byteCount
        }
        if rowCount < Self.rowsPerStep, byteCount < Self.bytesPerStep {
            position = 0
            element = (0, [])
        }
        return false
    }

    private mutating func checkElements(after last: (collection: UInt64, subkey: [UInt8])) throws(StorageError) {
        element = try elements.binding(last.subkey, at: 1) { () throws(StorageError) in
            try elements.bind(last.collection, at: 2)
            try elements.bind(Int64(Self.rowsPerStep), at: 3)
            var byteCount = 0
            var rowCount = 0
            var next = last
            while byteCount < Self.bytesPerStep, try elements.step() {
                next = (elements.unsigned(0), elements.bytes(1))
                let value = elements.bytes(2)
                guard Element.checksum(next.subkey, value) == elements.unsigned(3) else {
                    throw .damagedRow(id: next.collection, of: "elements", in: page.path)
                }
                byteCount = byteCount + value.count
                rowCount = rowCount + 1
            }
            return rowCount < Self.rowsPerStep && byteCount < Self.bytesPerStep ? nil : next
        }
    }
}
