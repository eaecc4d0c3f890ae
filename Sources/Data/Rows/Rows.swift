package typealias Bytes = [UInt8]
/// A key in its stored form, which includes its database (see `Database`).
package typealias Key = [UInt8]

/// The maximum number of rows or elements that one page of a scan examines, whatever count the client asks for.
package let scanCountMax: Int = 4096

/// Receives an element's bytes, which are valid only during the call. Returns true to continue with the next element.
package typealias InPlaceElementVisitor = (_ subkey: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool

/// The keys and values of one shard, as queries see them.
///
/// An expired key counts as absent, although its row stays until `remove` is called for it.
package protocol ReadableRows {
    /// The log's time, in milliseconds since 1970. It moves back only in a `ClockReset`, together with all expiry times.
    var time: UInt64 { get }
    /// Returns the key's string, or nil if the key does not exist. Throws `WrongKind` if the key holds a collection.
    func value(of key: [UInt8]) throws -> [UInt8]?
    /// Like `value`, but does not copy a long, paged string. `byteCount` is the most bytes that the caller will read. Only those are
    /// charged to budgets.
    func string(of key: Key, reading byteCount: Int) throws -> StringValue?
    /// The length of the value in bytes; nil if the key does not exist. Throws `WrongKind` if the key has a collection.
    func length(of key: [UInt8]) throws -> Int?
    /// Returns the key's metadata, or nil if the key does not exist.
    func state(of key: [UInt8]) throws -> KeyState?
    /// Returns the key's content and expiry in one lookup. `byteCount` is the most bytes of a string that the caller will read.
    func found(at key: Key, reading byteCount: Int) throws -> FoundRow?
    /// The keys of rows with ids above `id`, ascending by id. These may include keys that have expired and are not removed yet.
    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])]
    /// Like `keys(after:limit:)`, for one database. The SQLite table has an index for this, except for database 0.
    func keys(in database: Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)]
    /// The keys of all rows that begin with `prefix`, in any database, ascending by id. Nil if they exceed `limit` or the size that
    /// `KeysWithPrefix` allows. The SQLite table uses its key index.
    func keys(withPrefix prefix: Bytes, limit: Int) throws -> [Key]?
    /// The number of keys, including expired ones that are not removed yet.
    var count: UInt64 { get }
    /// The number of keys in each database except database 0. Like `count`, it includes expired keys.
    var otherDatabaseCounts: OtherDatabaseKeyCounts { get }
    /// The counts of keys with TTLs, without staged changes. An implementation that can't list its keys returns zeros.
    var ttlCounts: TTLCounts { get }
    /// The largest row id ever assigned. It never decreases, so that ids are the same on every replica.
    var largestID: UInt64 { get }

    /// Returns the key's collection, or nil if the key does not exist. Throws `WrongKind` if the key holds a string.
    func collection(of key: [UInt8]) throws -> Collection?
    func element(at subkey: [UInt8], of collection: UInt64) throws -> [UInt8]?
    /// The first elements of the range, at most `limit`.
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]
    /// Checks that the work limit allows reading `elementCount` elements, so that a long read fails before it starts instead of halfway.
    func checkReadFitsLimit(elementCount: UInt64) throws(TooMuchWork)
    /// Passes each element of the range to `body` without copying it, until `body` returns false. `body` must not read the rows. Returns
    /// false, without calling `body`, if these rows do not support this. The caller then uses `elements`.
    func tryReadingInPlace(_ range: ElementRange, of collection: UInt64, _ body: InPlaceElementVisitor) throws -> Bool
    /// Returns the first element of a range in a sorted set's rank index. The SQLite table caches these lookups: every write repeats them.
    func firstRankIndexElement(in range: ElementRange, of collection: UInt64) throws -> Element?
    /// Whether a `WorkLimit` may be counting the calls to these rows. If so, a write must not skip any call as an optimization: the count
    /// decides where the write's steps end, and that must be the same on every replica.
    var isWorkCounted: Bool { get }
    /// The id that the next new collection gets.
    var nextCollectionID: UInt64 { get }
    /// Whether any of these keys may have been created since row `id` was. False is certain; true may be wrong. Replicas may answer
    /// differently, so writes must not call this.
    func mayHaveCreated(_ keys: [Key], after id: UInt64) -> Bool
}

/// The rows of a shard, as the state machine changes them. A node keeps them in SQLite, and the reference table in memory.
package protocol Rows: ReadableRows {
    mutating func advance(to time: UInt64)
    /// Clears the time, so that no key counts as expired until the next `advance`. That call must follow within the same command.
    mutating func clearTime()
    /// If the key exists, replaces its value, expiry and modified slot; the row keeps its id and created slot. Otherwise inserts a row with
    /// the id `largestID + 1`.
    mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws
    /// Writes a `StringValue`. A paged string keeps its pages, instead of being copied into one array.
    mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws
    /// Removes the key, and returns whether it existed. A collection's elements are removed too, at a cost that does not grow with their
    /// number.
    mutating func remove(_ key: [UInt8]) throws -> Bool
    /// Removes all rows in one operation, however many there are.
    mutating func removeAll()
    /// Removes the rows of one database. Without `usesIndex` it scans the keys of all databases, which counts as work.
    mutating func removeAll(in database: Database, usesIndex: Bool) throws
    /// Makes the rows in `flushed` count as absent. Each call replaces the previous call's rows.
    mutating func hideFlushedRows(_ flushed: FlushedRows)

    /// Writes a collection's row, like the `put` for strings. If the key exists, it must already hold this collection.
    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws
    mutating func putElement(_ value: [UInt8], at subkey: [UInt8], of collection: UInt64) throws
    mutating func removeElement(at subkey: [UInt8], of collection: UInt64) throws
    /// Removes a collection's row but keeps its elements, so that another key can take them over.
    mutating func removeKeepingElements(_ key: [UInt8]) throws
    /// Removes the elements of a collection whose row `removeKeepingElements` has removed.
    mutating func removeElements(of collection: Collection)
    /// Reserves the id for a collection whose key is written later.
    mutating func reserveCollectionID() -> UInt64
    /// Counts the expired fields that a write removed, or a key that it removed by setting a past expiry. The table itself counts the
    /// expired rows that it removes.
    mutating func recordRemovals(expired: ExpiredCounts)
    /// Whether a tool is replaying a log on these rows, and wants to inspect them before each write.
    var isTraced: Bool { get }
}

extension Rows {
    package mutating func recordRemovals(expired: ExpiredCounts) {}
    package var isTraced: Bool { false }

    /// Sets the rows' time. Unlike `advance`, it may move the time back.
    package mutating func setTime(to time: UInt64) {
        clearTime()
        advance(to: time)
    }

    package mutating func put(_ key: Key, _ value: StringValue, expiry: Expiry, slot: UInt64) throws {
        try put(key, value.bytes, expiry: expiry, slot: slot)
    }

    /// Writes a value that never expires.
    package mutating func put(_ key: [UInt8], _ value: [UInt8], slot: UInt64) throws { try put(key, value, expiry: .never, slot: slot) }

    package mutating func removeAll(in database: Database, usesIndex: Bool) throws {
        let size = size(of: database)
        if size == count { return removeAll() }
        if size > 0 { try removeRowsOneByOne(in: database, usesIndex: usesIndex) }
    }

    /// Writes an element, or removes it if `value` is nil, and updates the collection's hash. The caller must write the collection's row.
    package mutating func change(_ subkey: Bytes, to value: Bytes?, in collection: inout Collection) throws {
        let old = try element(at: subkey, of: collection.id)
        collection.hash &-= old.map { Element.checksum(subkey, $0) } ?? 0
        if let value {
            collection.hash &+= Element.checksum(subkey, value)
            try putElement(value, at: subkey, of: collection.id)
        } else if old != nil {
            try removeElement(at: subkey, of: collection.id)
        }
    }

    mutating func removeRowsOneByOne(in database: Database, usesIndex: Bool) throws {
        let indexed = usesIndex ? database : nil
        var page = try keys(after: 0, limit: scanCountMax, onlyIn: indexed)
        while let last = page.last {
            for row in page where Database(of: row.key) == database { _ = try remove(row.key) }
            page = try keys(after: last.id, limit: scanCountMax, onlyIn: indexed)
        }
    }
}

extension ReadableRows {
    package func mayHaveCreated(_ keys: [Key], after id: UInt64) -> Bool { largestID > id }

    /// The keys of one database, or those of all if `database` is nil.
    package func keys(after id: UInt64, limit: Int, onlyIn database: Database?) throws -> [(id: UInt64, key: Key)] {
        guard let database else { return try keys(after: id, limit: limit) }
        return try keys(in: database, after: id, limit: limit)
    }

    package func keys(in database: Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        try keysByFullScan(for: database, after: id, limit: limit)
    }

    /// Like `keys(in:after:limit:)`, but without an index.
    package func keysByFullScan(for database: Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        var found: [(id: UInt64, key: Key)] = []
        var position = id
        while found.count < limit, case let page = try keys(after: position, limit: scanCountMax), let last = page.last {
            found += page.filter { Database(of: $0.key) == database }.prefix(limit - found.count)
            position = last.id
        }
        return found
    }

    package func keys(withPrefix prefix: Bytes, limit: Int) throws -> [Key]? {
        var found = KeysWithPrefix(limit: limit)
        var position: UInt64 = 0
        while !found.isOverLimit, case let page = try keys(after: position, limit: scanCountMax), let last = page.last {
            for row in page where row.key.starts(with: prefix) { found.add(row) }
            position = last.id
        }
        return found.keys
    }

    package var isWorkCounted: Bool { true }

    package func checkReadFitsLimit(elementCount: UInt64) throws(TooMuchWork) {}

    package func tryReadingInPlace(_ range: ElementRange, of collection: UInt64, _ body: InPlaceElementVisitor) throws -> Bool { false }

    package var ttlCounts: TTLCounts { TTLCounts() }

    package func string(of key: Key, reading byteCount: Int) throws -> StringValue? { try value(of: key).map { .flat($0) } }

    package func firstRankIndexElement(in range: ElementRange, of collection: UInt64) throws -> Element? {
        try elements(in: range, of: collection, limit: 1).first
    }

    package func found(at key: Key, reading byteCount: Int) throws -> FoundRow? {
        let state = try state(of: key)
        return try content(of: key, state, reading: byteCount).map { FoundRow(content: $0, expiresAt: state?.expiresAt) }
    }

    package func size(of database: Database) -> UInt64 {
        database == .first ? count &- UInt64(bitPattern: otherDatabaseCounts.total) : UInt64(bitPattern: otherDatabaseCounts[database])
    }

    /// Returns the content of a key whose `state` is already known. `byteCount` is as for `string`.
    package func content(of key: [UInt8], _ state: KeyState?, reading byteCount: Int = .max) throws -> RowContent? {
        guard let state else { return nil }
        return try state.kind == nil ? string(of: key, reading: byteCount).map { .string($0) } : collection(of: key).map { .collection($0) }
    }
}

package enum RowContent: Hashable, Sendable {
    case string(StringValue)
    case collection(Collection)

    package static func string(_ bytes: Bytes) -> RowContent { .string(StringValue.flat(bytes)) }

    package var kind: Collection.Kind? { if case .collection(let collection) = self { collection.kind } else { nil } }
}

package struct KeyState: Hashable, Sendable {
    /// The slot of the last command that wrote the key.
    package let modifiedSlot: UInt64
    /// When the key expires, in milliseconds since 1970; nil for never.
    package let expiresAt: UInt64?
    /// The type of the key's collection; nil if the key holds a string.
    package let kind: Collection.Kind?

    package init(modifiedSlot: UInt64, expiresAt: UInt64?, kind: Collection.Kind? = nil) {
        self.modifiedSlot = modifiedSlot
        self.expiresAt = expiresAt
        self.kind = kind
    }
}
