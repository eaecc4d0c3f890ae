import DecreeRows
import DecreeSQLite
import Synchronization

/// The latest change to one key.
struct RowChange: Sendable {
    /// Nil if the key does not exist any more.
    let row: ResidentRow?
    /// The id of the key's row in the file, once everything before these changes is written there. Nil if the file has no row for the key then.
    let writtenID: UInt64?

    @inline(__always) fileprivate func prefetchValue() { if case .flat(let bytes)? = row?.value { Prefetch.storage(of: bytes) } }
}

/// The changes to a table's rows from one slot to another. The file lacks them, and they are all that has to be written.
struct RowChanges: Sendable {
    private var byKey = KeyMap<RowChange>()
    /// Rows that were made, ascending by id. Some may have been removed again.
    private(set) var made: [(id: UInt64, key: [UInt8])] = []
    /// The size of the changes in memory. The size of the entries would not do, since a short entry may change a long value.
    var valueBytes: Int { rowBytes + elementBytes }
    /// What the maps and the allocator take for a row or an element.
    private static let entryBytes: Int = 96
    private var rowBytes = 0
    /// The part of `valueBytes` that is in paged strings.
    private(set) var pagedBytes: Int = 0
    private var elementBytes = 0
    /// The changed elements of collections that the file has. A new collection's elements are neighbours.
    private var storedElementCount = 0
    /// By collection.
    private(set) var elements: [UInt64: SortedMap] = [:]
    /// Collections from before these changes that are gone.
    private(set) var removedCollections: [UInt64] = []
    /// The changes of large collections that are gone. They are freed with the batch (`ObsoleteChanges`).
    private var dropped: [SortedMap] = []
    /// Freeing or going through more elements than this holds up the table's thread.
    static let manyElements: Int = 4096
    /// The largest id of a row before these changes. A collection with a higher number was made since.
    let largestIDBefore: UInt64
    /// All rows from before these changes are gone.
    let clearsAllRows: Bool
    /// Some row expires.
    private(set) var hasExpiring = false
    /// How many rows have lost their TTLs, and so their entries in the index of those that expire.
    var removedTTLCount = 0

    init(after largestID: UInt64, clearsAllRows: Bool = false) {
        largestIDBefore = largestID
        self.clearsAllRows = clearsAllRows
    }

    /// How many keys and elements may each be on another page of the file.
    var placeCount: Int { byKey.keys.count + storedElementCount }

    subscript(_ key: HashedKey) -> RowChange? { byKey[key] }

    func prefetch(_ hashes: [UInt32]) { byKey.prefetch(hashes) { $0.prefetchValue() } }

    mutating func put(_ row: ResidentRow, at key: HashedKey, isNew: Bool) {
        let earlier = byKey.update(key) { RowChange(row: row, writtenID: $0.map(\.writtenID) ?? (isNew ? nil : row.id)) }
        rowBytes += row.value.count - (earlier?.row?.value.count ?? 0) + (earlier == nil ? Self.entryBytes : 0)
        pagedBytes += row.pagedBytes - (earlier?.row?.pagedBytes ?? 0)
        if row.expiresAt != nil { hasExpiring = true }
        if isNew { made.append((row.id, key.bytes)) }
    }

    mutating func remove(_ key: HashedKey, id: UInt64) {
        let earlier = byKey.update(key) { RowChange(row: nil, writtenID: $0.map(\.writtenID) ?? id) }
        rowBytes += earlier.map { -($0.row?.value.count ?? 0) } ?? Self.entryBytes
        pagedBytes -= earlier?.row?.pagedBytes ?? 0
    }

    /// An element without a value is gone.
    mutating func put(_ value: [UInt8]?, at place: [UInt8], of collection: UInt64) {
        let earlier = elements[collection, default: SortedMap()].update(value, for: place)
        elementBytes += (value?.count ?? 0) - ((earlier ?? nil)?.count ?? 0) + (earlier == nil ? place.count + Self.entryBytes : 0)
        if earlier == nil, collection <= largestIDBefore { storedElementCount += 1 }
    }

    mutating func removeElements(of collection: Collection) {
        if let changes: SortedMap = elements.removeValue(forKey: collection.id) {
            let byteCount: Int = changes.byteCount + changes.count * Self.entryBytes
            elementBytes -= byteCount
            if collection.id <= largestIDBefore { storedElementCount -= changes.count }
            if changes.count > Self.manyElements {
                dropped.append(changes)
                rowBytes += byteCount
            }
        }
        if collection.id <= largestIDBefore { removedCollections.append(collection.id) }
    }

    /// The result serves only look-ups.
    mutating func copy(_ key: HashedKey, andElementsOf collection: UInt64?, from other: RowChanges) {
        if let change = other[key] { _ = byKey.update(change, for: key) }
        if let collection { elements[collection] = other.elements[collection] }
    }

    /// The keys that have a row, in no particular order.
    var rows: some Sequence<(key: [UInt8], row: ResidentRow)> {
        zip(byKey.keys, byKey.values).lazy.compactMap { key, change in change.row.map { (key, $0) } }
    }

    /// The index in `made` of the first id above `id`.
    func firstMade(above id: UInt64) -> Int {
        var low = 0
        var high = made.count
        while low < high {
            let middle = (low + high) / 2
            if made[middle].id <= id { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// How many changes may go to any page of an index. The others overwrite rows in the order of their pages.
    var scatteredCount: Int {
        let rowCount = byKey.values.count { $0.writtenID != $0.row?.id || $0.row?.expiresAt != nil }
        return elements.values.reduce(rowCount + removedTTLCount + removedCollections.count) { $0 + $1.count }
    }

    /// The ids of the rows to delete from the file, ascending.
    var removedIDs: [UInt64] {
        byKey.values.compactMap { $0.writtenID == $0.row?.id ? nil : $0.writtenID }.sorted()
    }

    /// Passes the rows to update in the file, and with their keys those to insert. They ascend by id, because neighbours share pages.
    func forEachUpsert(_ body: (ResidentRow, _ insertedKey: Key?) throws(StorageError) -> Void) throws(StorageError) {
        let changes = byKey.values
        // Two numbers are sorted much faster than a row with its references.
        var order = changes.indices.compactMap { place in (changes[place].row?.id).map { (id: $0, place: place) } }
        order.sort { $0.id < $1.id }
        for (index, (id, place)) in order.enumerated() {
            if index + 2 < order.count {
                byKey.prefetchEntry(at: order[index + 2].place)
                changes[order[index + 1].place].prefetchValue()
            }
            if let row = changes[place].row { try body(row, changes[place].writtenID == id ? nil : byKey.keys[place]) }
        }
    }
}

/// Changes that a table does not need any more. Freeing them takes about as long as applying them did, so the writer's thread does it.
final class ObsoleteChanges: Sendable {
    private let changes: Mutex<RowChanges?>

    init(_ changes: RowChanges) { self.changes = Mutex(changes) }

    func free() { changes.withLock { $0 = nil } }
}
