import DecreePaxos
import DecreeRows
import DecreeSQLite

/// What a write needs to know of the row that it replaces.
struct StoredRow: Hashable, Sendable {
    let id: UInt64
    let createdSlot: UInt64
    let modifiedSlot: UInt64
    let expiresAt: UInt64?
    let checksum: UInt64
    /// Nil for a string.
    let kind: Collection.Kind?
    /// The bytes of a collection; empty for a string.
    let header: [UInt8]
}

/// The rows of a table's file. They are read by a connection of their own, so that reads never wait for writes. It is opened for the first look-up: most
/// replicas of a node with a thousand shards need none.
final class StoredRows {
    let path: String
    let vfs: String?
    /// Whether the file is memory-mapped, which suits the many look-ups at a start. The danger is that the process ends without a message
    /// if another program truncates a mapped file.
    private var isMapped: Bool
    private var reader: RowReader?
    private var cacheBytes = 16 << 20
    /// The state of the file when it was last closed.
    private var closedAt: TableState?
    /// Between `beginReading` and `endReading`.
    private var isReading = false
    /// The reader has begun its transaction.
    private var hasBegun = false

    /// The table's writer has opened the file before, so the file is complete.
    init(path: String, isMapped: Bool = false, vfs: String?) {
        self.path = path
        self.isMapped = isMapped
        self.vfs = vfs
    }

    /// Call it only after `endReading` and before the next `beginReading`.
    func unmap() throws(SQLiteError) {
        isMapped = false
        try reader?.unmap()
    }

    func fitCache(byteCount: Int) throws(SQLiteError) {
        guard byteCount != cacheBytes else { return }
        cacheBytes = byteCount
        try reader?.connection.limitCache(byteCount: byteCount)
    }

    /// Until the next look-up.
    func close(at state: TableState) {
        reader = nil
        closedAt = state
    }

    func beginReading() { isReading = true }

    /// Until `endReading`, look-ups see the file as it is now.
    func holdPresentState() throws(SQLiteError) {
        beginReading()
        _ = try opened().connection.integer("SELECT applied_up_to FROM state")
    }

    func endReading() throws(SQLiteError) {
        isReading = false
        guard hasBegun else { return }
        hasBegun = false
        try reader?.end.run()
    }

    /// The reader for one look-up.
    func opened() throws(SQLiteError) -> RowReader {
        if let reader, hasBegun || !isReading { return reader }
        let reader = if let reader { reader } else { try RowReader(path: path, isMapped: isMapped, cacheBytes: cacheBytes, vfs: vfs) }
        if let state = closedAt.take() { try reader.check(isAtLeast: state) }
        self.reader = reader
        if isReading {
            try reader.begin.run()
            hasBegun = true
        }
        return reader
    }
}

/// The connection of `StoredRows`, with its statements.
final class RowReader {
    let connection: Connection
    let begin: Statement
    let end: Statement
    private let selectRow: Statement
    private let selectValue: Statement
    private let selectLength: Statement
    private let selectPage: Statement
    private let selectExpiringTogether: Statement
    private let selectExpiringLater: Statement
    private let selectElement: Statement
    private let selectElements: Statement
    private let selectElementsReversed: Statement

    init(path: String, isMapped: Bool, cacheBytes: Int, vfs: String?) throws(SQLiteError) {
        connection = try Connection(
            path: path, access: .readOnly, busyTimeout: Int32(Database.busyReadingMilliseconds), vfs: vfs)
        try connection.limitCache(byteCount: cacheBytes)
        if isMapped { try connection.execute("PRAGMA mmap_size = \(Self.mappedBytesMax)") }
        begin = try connection.prepare("BEGIN")
        end = try connection.prepare("COMMIT")
        selectRow = try connection.prepare(
            """
            SELECT id, created_slot, checksum, modified_slot, expires_at, kind, CASE kind WHEN 0 THEN NULL ELSE value END, length(value)
            FROM key_values
            WHERE key = ?1
            """)
        selectValue = try connection.prepare(
            "SELECT id, created_slot, checksum, kind, modified_slot, value, expires_at FROM key_values WHERE key = ?1")
        selectLength = try connection.prepare("SELECT length(value), expires_at, kind FROM key_values WHERE key = ?1")
        selectPage = try connection.prepare("SELECT id, key FROM key_values WHERE id > ?1 ORDER BY id LIMIT ?2")
        selectExpiringTogether = try connection.prepare(
            "SELECT expires_at, id, key, kind FROM key_values WHERE expires_at = ?1 AND id > ?2 ORDER BY id LIMIT ?3")
        selectExpiringLater = try connection.prepare(
            "SELECT expires_at, id, key, kind FROM key_values WHERE expires_at > ?1 ORDER BY expires_at, id LIMIT ?2")
        selectElement = try connection.prepare("SELECT value, checksum FROM elements WHERE collection = ?2 AND place = ?1")
        let page = "SELECT place, value, checksum FROM elements WHERE collection = ?2 AND place >= ?1 AND place < ?3 ORDER BY place"
        selectElements = try connection.prepare(page + " LIMIT ?4")
        selectElementsReversed = try connection.prepare(page + " DESC LIMIT ?4")
    }

    /// SQLite's own limit.
    private static let mappedBytesMax = 0x7FFF_0000

    func unmap() throws(SQLiteError) { try connection.execute("PRAGMA mmap_size = 0") }

    /// A closed file may have been replaced by another file or an older copy.
    func check(isAtLeast state: TableState) throws(SQLiteError) {
        let select = try connection.prepare("SELECT incarnation, generation, applied_up_to FROM state")
        guard try select.step(), select.text(0) == state.incarnation.description, select.unsigned(1) == state.generation,
            select.unsigned(2) >= state.appliedUpTo.rawValue
        else { throw .damagedRow(id: 1, of: "state") }
    }

    func row(of key: [UInt8]) throws(SQLiteError) -> StoredRow? { try rowAndLength(of: key)?.row }

    func rowAndLength(of key: [UInt8]) throws(SQLiteError) -> (row: StoredRow, valueBytes: Int)? {
        try selectRow.binding(key, at: 1) { () throws(SQLiteError) in
            guard try selectRow.step() else { return nil }
            let row = StoredRow(
                id: selectRow.unsigned(0), createdSlot: selectRow.unsigned(1), modifiedSlot: selectRow.unsigned(3),
                expiresAt: selectRow.optional(4), checksum: selectRow.unsigned(2), kind: Collection.Kind(column: selectRow.integer(5)),
                header: selectRow.bytes(6))
            return (row, Int(selectRow.integer(7)))
        }
    }

    /// Checks the row's checksum: a value that the disk has changed is never an answer.
    func wholeRow(of key: [UInt8]) throws(SQLiteError) -> HeldRow? {
        try selectValue.binding(key, at: 1) { () throws(SQLiteError) in
            guard try selectValue.step() else { return nil }
            let expiresAt = selectValue.optional(6)
            return try selectValue.withBytes(5) { (value) throws(SQLiteError) in
                let checksum = RowChecksum.of(
                    id: selectValue.unsigned(0), key: key, value: value, kind: selectValue.integer(3),
                    createdSlot: selectValue.unsigned(1), modifiedSlot: selectValue.unsigned(4), expiresAt: expiresAt)
                guard checksum == selectValue.unsigned(2) else { throw .damagedRow(id: selectValue.unsigned(0), of: "key_values") }
                return HeldRow(
                    id: selectValue.unsigned(0), value: .flat([UInt8](value)), kind: Collection.Kind(column: selectValue.integer(3)),
                    createdSlot: selectValue.unsigned(1), modifiedSlot: selectValue.unsigned(4), expiresAt: expiresAt, checksum: checksum)
            }
        }
    }

    /// Also of a collection that has expired: the column may hold the expiry time of a hash's field instead of the key's.
    func length(of key: [UInt8], at time: UInt64) throws(SQLiteError) -> (length: Int, isString: Bool)? {
        try selectLength.binding(key, at: 1) { () throws(SQLiteError) in
            guard try selectLength.step() else { return nil }
            let isString = selectLength.integer(2) == 0
            return isString && isDue(selectLength.optional(1), at: time) ? nil : (Int(selectLength.integer(0)), isString)
        }
    }

    func element(at place: [UInt8], of collection: UInt64) throws(SQLiteError) -> [UInt8]? {
        try selectElement.binding(place, at: 1) { () throws(SQLiteError) in
            try selectElement.bind(collection, at: 2)
            guard try selectElement.step() else { return nil }
            let value = selectElement.bytes(0)
            guard Element.checksum(place, value) == selectElement.unsigned(1) else { throw .damagedRow(id: collection, of: "elements") }
            return value
        }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws(SQLiteError) -> [Element] {
        try range.isReversed
            ? elements(selectElementsReversed, range, collection, limit) : elements(selectElements, range, collection, limit)
    }

    private func elements(
        _ select: borrowing Statement, _ range: ElementRange, _ collection: UInt64, _ limit: Int
    ) throws(SQLiteError) -> [Element] {
        try select.binding(range.lower, at: 1) { () throws(SQLiteError) in
            try select.binding(range.upper, at: 3) { () throws(SQLiteError) in
                try select.bind(collection, at: 2)
                try select.bind(Int64(limit), at: 4)
                var found: [Element] = []
                while try select.step() {
                    let element = Element(subkey: select.bytes(0), value: select.bytes(1))
                    guard Element.checksum(element.subkey, element.value) == select.unsigned(2) else {
                        throw .damagedRow(id: collection, of: "elements")
                    }
                    found.append(element)
                }
                return found
            }
        }
    }

    /// The rows that expire next after `place`, in that order.
    func expiring(after place: ExpiringRow.Place, limit: Int) throws(SQLiteError) -> [ExpiringRow] {
        var found: [ExpiringRow] = []
        defer {
            selectExpiringTogether.reset()
            selectExpiringLater.reset()
        }
        try selectExpiringTogether.bind(place.expiresAt, at: 1)
        try selectExpiringTogether.bind(place.id, at: 2)
        try selectExpiringTogether.bind(Int64(limit), at: 3)
        while try selectExpiringTogether.step() { found.append(ExpiringRow(selectExpiringTogether)) }
        guard found.count < limit else { return found }
        try selectExpiringLater.bind(place.expiresAt, at: 1)
        try selectExpiringLater.bind(Int64(limit - found.count), at: 2)
        while try selectExpiringLater.step() { found.append(ExpiringRow(selectExpiringLater)) }
        return found
    }

    /// Ascending by id.
    func keys(after id: UInt64, limit: Int) throws(SQLiteError) -> [(id: UInt64, key: [UInt8])] {
        var found: [(id: UInt64, key: [UInt8])] = []
        defer { selectPage.reset() }
        try selectPage.bind(min(id, UInt64(Int64.max)), at: 1)
        try selectPage.bind(Int64(limit), at: 2)
        while try selectPage.step() { found.append((selectPage.unsigned(0), selectPage.bytes(1))) }
        return found
    }
}

extension StoredRows {
    /// The columns that `check` reads.
    static let checkedColumns = "id, key, kind, created_slot, modified_slot, checksum, value, expires_at"

    /// Checks the current row of a query for `checkedColumns`. Returns its checksum, and the size of key and value.
    static func check(_ row: borrowing Statement) throws(SQLiteError) -> (checksum: UInt64, byteCount: Int) {
        let key = row.bytes(1)
        return try row.withBytes(6) { (value) throws(SQLiteError) in
            let checksum = RowChecksum.of(
                id: row.unsigned(0), key: key, value: value, kind: row.integer(2), createdSlot: row.unsigned(3),
                modifiedSlot: row.unsigned(4), expiresAt: row.optional(7))
            guard checksum == row.unsigned(5) else { throw .damagedRow(id: row.unsigned(0), of: "key_values") }
            return (checksum, key.count + value.count)
        }
    }
}

extension Collection.Kind {
    /// Nil for a string.
    init?(column: Int64) { self.init(rawValue: UInt8(truncatingIfNeeded: column)) }
}

extension ExpiringRow {
    fileprivate init(_ row: borrowing Statement) {
        self.init(
            place: Place(expiresAt: row.unsigned(0), id: row.unsigned(1)), key: row.bytes(2),
            isHash: Collection.Kind(column: row.integer(3)) == .hash)
    }
}
