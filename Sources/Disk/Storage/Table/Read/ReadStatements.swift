import DecreeInvariants
import DecreePaxos
import DecreeRows
import DecreeSQLite

/// The read-only connection of a `FileReader`, with its prepared statements.
final class ReadStatements {
    let connection: Connection
    let begin: Statement
    let commit: Statement
    private let selectByKey: Statement
    private let selectByID: Statement
    private let selectKeysAfterID: Statement
    private let selectKeysOfDatabaseAfterID: Statement
    private let selectKeysFromKey: Statement
    private let selectExpiringAtTimeAfterID: Statement
    private let selectExpiringAfterTime: Statement
    private let selectElement: Statement
    private let selectElements: Statement
    private let selectElementsReversed: Statement

    init(path: String, cacheBytes: Int, vfs: String?, checksums: PageChecksums?) throws(StorageError) {
        connection = try Connection(
            path: path, access: .readOnly, busyTimeout: Int32(Database.readBusyTimeoutMilliseconds), vfs: vfs, checksums: checksums)
        try connection.limitPageCache(byteCount: cacheBytes)
        begin = try connection.prepare("BEGIN")
        commit = try connection.prepare("COMMIT")
        let row = """
            SELECT id, created_slot, checksum, modified_slot, expires_at, kind,
                CASE WHEN kind > 0 OR ?2 = \(Int.max) OR length(value) <= ?2 THEN value ELSE length(value) END
            FROM key_values
            """
        selectByKey = try connection.prepare(row + " WHERE key = ?1")
        selectByID = try connection.prepare(row + " WHERE id = ?3 AND +key = ?1")
        selectKeysAfterID = try connection.prepare("SELECT id, key FROM key_values WHERE id > ?1 ORDER BY id LIMIT ?2")
        // SQLite uses the index `key_values_by_database` only if the query repeats its expression and its condition word for word.
        selectKeysOfDatabaseAfterID = try connection.prepare(
            """
            SELECT id, key FROM key_values WHERE substr(key, -6, 5) = x'00FF6462FF' AND unicode(substr(key, -1)) = ?3 AND id > ?1
            ORDER BY id LIMIT ?2
            """)
        selectKeysFromKey = try connection.prepare("SELECT id, key FROM key_values WHERE key >= ?1 ORDER BY key")
        selectExpiringAtTimeAfterID = try connection.prepare(
            "SELECT expires_at, id, key, kind FROM key_values WHERE expires_at = ?1 AND id > ?2 ORDER BY id LIMIT ?3")
        selectExpiringAfterTime = try connection.prepare(
            "SELECT expires_at, id, key, kind FROM key_values WHERE expires_at > ?1 ORDER BY expires_at, id LIMIT ?2")
        selectElement = try connection.prepare("SELECT value, checksum FROM elements WHERE collection = ?2 AND place = ?1")
        let page = "SELECT place, value, checksum FROM elements WHERE collection = ?2 AND place >= ?1 AND place < ?3 ORDER BY place"
        selectElements = try connection.prepare(page + " LIMIT ?4")
        selectElementsReversed = try connection.prepare(page + " DESC LIMIT ?4")
    }

    /// Throws `damaged` unless the file is the same table as in `state`, and at least as new. While it was closed, it may have been
    /// replaced by another file or an older copy.
    func verifyFileState(isAtLeast state: TableState) throws(StorageError) {
        let select = try connection.prepare("SELECT incarnation, generation, applied_up_to FROM state")
        guard try select.step(), select.text(0) == state.incarnation.description, select.unsigned(1) == state.fileGeneration,
            select.unsigned(2) >= state.appliedUpTo.rawValue
        else { throw .damagedRow(id: 1, of: "state", in: connection.path) }
    }

    /// Returns a key's row, without its value if that is a string of more than `valueBytesMax`. `hint` is the row's probable id, which
    /// saves the search in the index of keys. It may be stale, so the index is searched if the hint finds no row.
    func row(of key: Key, hint: UInt64?, valueBytesMax: Int) throws(StorageError) -> RowReadFromFile? {
        if let hint {
            try selectByID.bind(hint, at: 3)
            if let row = try Self.row(of: key, by: selectByID, valueBytesMax) { return row }
        }
        return try Self.row(of: key, by: selectByKey, valueBytesMax)
    }

    /// Looks up a row with `selectByKey` or `selectByID`. It verifies the checksum of each value that it returns, so that damaged bytes
    /// never reach a client.
    private static func row(of key: Key, by select: borrowing Statement, _ valueBytesMax: Int) throws(StorageError) -> RowReadFromFile? {
        try select.binding(key, at: 1) { () throws(StorageError) -> RowReadFromFile? in
            try select.bind(Int64(valueBytesMax), at: 2)
            guard try select.step() else { return nil }
            let (id, createdSlot, checksum, modifiedSlot) = (select.unsigned(0), select.unsigned(1), select.unsigned(2), select.unsigned(3))
            let (expiresAt, kind, length) = (select.optional(4), select.integer(5), select.isInteger(6) ? Int(select.integer(6)) : 0)
            guard length <= valueBytesMax || kind > 0 else {
                let header = RowHeader(
                    id: id, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt, checksum: checksum, kind: nil,
                    collectionHeader: [])
                return .headerOnly(header, length: length)
            }
            let value = select.bytes(6)
            let computed: UInt64 = value.withUnsafeBytes {
                RowChecksum.of(
                    id: id, key: key, value: $0, kind: kind, createdSlot: createdSlot, modifiedSlot: modifiedSlot, expiresAt: expiresAt)
            }
            guard computed == checksum else { throw .damagedRow(id: id, of: "key_values", in: select.path) }
            return .whole(
                InMemoryRow(
                    id: id, value: .flat(value), kind: Collection.Kind(column: kind), createdSlot: createdSlot, modifiedSlot: modifiedSlot,
                    expiresAt: expiresAt, checksum: checksum))
        }
    }

    func element(at place: [UInt8], of collection: UInt64) throws(StorageError) -> [UInt8]? {
        try selectElement.binding(place, at: 1) { () throws(StorageError) in
            try selectElement.bind(collection, at: 2)
            guard try selectElement.step() else { return nil }
            let value = selectElement.bytes(0)
            guard Element.checksum(place, value) == selectElement.unsigned(1) else {
                throw .damagedRow(id: collection, of: "elements", in: connection.path)
            }
            return value
        }
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws(StorageError) -> [Element] {
        var found: [Element] = []
        try forEachElement(in: range, of: collection, limit: limit) { subkey, value in
            found.append(Element(subkey: Bytes(subkey), value: Bytes(value)))
            return true
        }
        return found
    }

    /// Passes the range's elements to `body` without copying them, until it returns false. It verifies each checksum first.
    func forEachElement(in range: ElementRange, of collection: UInt64, limit: Int, _ body: InPlaceElementVisitor) throws(StorageError) {
        try range.isReversed
            ? forEachElement(selectElementsReversed, range, collection, limit, body)
            : forEachElement(selectElements, range, collection, limit, body)
    }

    private func forEachElement(
        _ select: borrowing Statement, _ range: ElementRange, _ collection: UInt64, _ limit: Int, _ body: InPlaceElementVisitor
    ) throws(StorageError) {
        try select.binding(range.lower, at: 1) { () throws(StorageError) in
            try select.binding(range.upper, at: 3) { () throws(StorageError) in
                try select.bind(collection, at: 2)
                try select.bind(Int64(limit), at: 4)
                while try select.step() {
                    let wantsMore: Bool? = select.withBytes(0) { subkey in
                        select.withBytes(1) { Element.checksum(inPlace: subkey, $0) == select.unsigned(2) ? body(subkey, $0) : nil }
                    }
                    guard let wantsMore else { throw .damagedRow(id: collection, of: "elements", in: connection.path) }
                    guard wantsMore else { return }
                }
            }
        }
    }

    /// Returns up to `limit` rows that expire after `place`, in the order of their expiry.
    func expiringRows(after place: ExpiringRow.Position, limit: Int) throws(StorageError) -> [ExpiringRow] {
        var found: [ExpiringRow] = []
        defer {
            selectExpiringAtTimeAfterID.reset()
            selectExpiringAfterTime.reset()
        }
        try selectExpiringAtTimeAfterID.bind(place.expiresAt, at: 1)
        try selectExpiringAtTimeAfterID.bind(place.rowID, at: 2)
        try selectExpiringAtTimeAfterID.bind(Int64(limit), at: 3)
        while try selectExpiringAtTimeAfterID.step() { found.append(ExpiringRow(selectExpiringAtTimeAfterID)) }
        guard found.count < limit else { return found }
        try selectExpiringAfterTime.bind(place.expiresAt, at: 1)
        try selectExpiringAfterTime.bind(Int64(limit - found.count), at: 2)
        while try selectExpiringAfterTime.step() { found.append(ExpiringRow(selectExpiringAfterTime)) }
        return found
    }

    /// Returns up to `limit` keys with ids above `id`, ascending by id. They are those of `database`, or of all databases if it is nil.
    func keys(after id: UInt64, limit: Int, onlyIn database: DecreeRows.Database?) throws(StorageError) -> [(id: UInt64, key: Key)] {
        guard let database else { return try Self.keys(after: id, limit: limit, by: selectKeysAfterID) }
        invariant(database != .first, "the keys of the first database have no mark to be indexed by")
        try selectKeysOfDatabaseAfterID.bind(Int64(database.number), at: 3)
        return try Self.keys(after: id, limit: limit, by: selectKeysOfDatabaseAfterID)
    }

    private static func keys(after id: UInt64, limit: Int, by select: borrowing Statement) throws(StorageError) -> [(id: UInt64, key: Key)]
    {
        var found: [(id: UInt64, key: Key)] = []
        defer { select.reset() }
        try select.bind(min(id, UInt64(Int64.max)), at: 1)
        try select.bind(Int64(limit), at: 2)
        while try select.step() { found.append((select.unsigned(0), select.bytes(1))) }
        return found
    }

    /// Returns up to `limit` keys that begin with `prefix`, from `first` on, in the order of their bytes.
    func keys(withPrefix prefix: Bytes, from first: Key, limit: Int) throws(StorageError) -> [(id: UInt64, key: Key)] {
        var found: [(id: UInt64, key: Key)] = []
        try forEachKey(from: first) { id, key in
            guard found.count < limit, key.starts(with: prefix) else { return false }
            found.append((id, Key(key)))
            return found.count < limit
        }
        return found
    }

    /// Passes the keys from `first` on to `body` in the order of their bytes, until it returns false. It reads only the index of keys.
    func forEachKey(from first: Key, _ body: (_ id: UInt64, _ key: UnsafeRawBufferPointer) -> Bool) throws(StorageError) {
        try selectKeysFromKey.binding(first, at: 1) { () throws(StorageError) in
            while try selectKeysFromKey.step(), selectKeysFromKey.withBytes(1, { body(selectKeysFromKey.unsigned(0), $0) }) {}
        }
    }
}

extension ReadStatements {
    /// The columns that a query has to select for `verifyChecksum`, in this order.
    static let columnsToVerifyChecksum = "id, key, kind, created_slot, modified_slot, checksum, value, expires_at"

    /// Verifies the checksum of the statement's current row, which has to have `columnsToVerifyChecksum`. Returns that checksum, and the
    /// combined size of key and value.
    static func verifyChecksum(_ row: borrowing Statement) throws(StorageError) -> (checksum: UInt64, byteCount: Int) {
        let key = row.bytes(1)
        return try row.withBytes(6) { (value) throws(StorageError) in
            let checksum = RowChecksum.of(
                id: row.unsigned(0), key: key, value: value, kind: row.integer(2), createdSlot: row.unsigned(3),
                modifiedSlot: row.unsigned(4), expiresAt: row.optional(7))
            guard checksum == row.unsigned(5) else { throw .damagedRow(id: row.unsigned(0), of: "key_values", in: row.path) }
            return (checksum, key.count + value.count)
        }
    }
}

extension Collection.Kind {
    /// Decodes the `kind` column. The result is nil for a string.
    init?(column: Int64) { self.init(rawValue: UInt8(truncatingIfNeeded: column)) }
}

extension ExpiringRow {
    fileprivate init(_ row: borrowing Statement) {
        self.init(
            position: Position(expiresAt: row.unsigned(0), rowID: row.unsigned(1)), key: row.bytes(2),
            isHashCollection: Collection.Kind(column: row.integer(3)) == .hash)
    }
}
