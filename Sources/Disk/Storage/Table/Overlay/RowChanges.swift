import DecreeRows
import DecreeSQLite
import Synchronization

/// The latest change to one key.
struct RowChange: Sendable {
    /// The key's new row, or nil if the key was removed.
    let row: InMemoryRow?
    /// The id that the key's row has in the file once all earlier batches are written, or nil if it has no row there. It decides between an
    /// insert, an update and a delete.
    let idInFile: UInt64?

    @inline(__always) fileprivate func prefetchValue() {
        if case .flat(let bytes)? = row?.value { CPUPrefetch.prefetchArrayStorage(of: bytes) }
    }
}

/// The net changes to a table's rows and elements over a range of slots. One batch writes them into the file.
struct RowChanges: Sendable {
    private var changeByKey = KeyMap<RowChange>()
    /// The rows that were created, ascending by id. Some may have been removed again.
    private(set) var createdRows: [(id: UInt64, key: [UInt8])] = []
    /// The created rows, grouped by Redis database. Database 0 is left out, as it is from the file's index by database.
    private var createdRowsByDatabase: [DecreeRows.Database: [(id: UInt64, key: Key)]] = [:]
    /// The memory that these changes take. The size of the log entries is no substitute, since a short entry may change a long value.
    var memoryBytes: Int { rowBytes + elementBytes }
    /// The estimated overhead of the maps and the allocator for each row or element.
    private static let entryOverheadBytes: Int = 96
    private var rowBytes = 0
    /// The part of `memoryBytes` that is in long strings (`PagedString`).
    private(set) var pagedStringBytes: Int = 0
    private var elementBytes = 0
    /// The number of changed elements in collections that the file already has. Elements of a new collection don't count, since they are
    /// written next to each other and share pages.
    private var changeCountInExistingCollections = 0
    /// The changed elements, by collection id. A nil value marks a removed element.
    private(set) var elementChangesByCollection: [UInt64: SortedMap] = [:]
    /// The ids of the removed collections whose elements have to be deleted from the file: those that existed before these changes.
    private(set) var removedCollectionIDs: [UInt64] = []
    /// The element changes of large collections that have been removed. Freeing them here would be slow, so they are kept until the
    /// writer's thread frees the whole batch (`ChangesToFree`).
    private var elementChangesToFreeLater: [SortedMap] = []
    /// Freeing or iterating over more elements than this would block the table's thread for too long.
    static let largeCollectionElementCount: Int = 4096
    /// The largest row id before these changes. A collection with a higher id was created by them.
    let largestRowIDBeforeChanges: UInt64
    /// Whether these changes begin by removing all earlier rows.
    let clearsAllRows: Bool
    private(set) var hasExpiringRows = false
    /// How many rows have lost their TTLs. Each of them also changes the file's index of expiry times.
    var removedTTLCount = 0

    init(after largestID: UInt64, clearsAllRows: Bool = false) {
        largestRowIDBeforeChanges = largestID
        self.clearsAllRows = clearsAllRows
    }

    /// The number of changed keys, plus the changed elements of collections that the file already has. Each of them can lie on a different
    /// page, so this bounds the disk space that the batch needs.
    var changedKeyAndElementCount: Int { changeByKey.keys.count + changeCountInExistingCollections }

    subscript(_ key: HashedKey) -> RowChange? { changeByKey[key] }

    func prefetchIntoCPUCache(_ hashes: [UInt32]) { changeByKey.prefetch(hashes) { $0.prefetchValue() } }

    mutating func put(_ row: InMemoryRow, at key: HashedKey, isNew: Bool) {
        let earlier = changeByKey.update(key) { RowChange(row: row, idInFile: $0.map(\.idInFile) ?? (isNew ? nil : row.id)) }
        rowBytes += row.value.count - (earlier?.row?.value.count ?? 0) + (earlier == nil ? Self.entryOverheadBytes : 0)
        pagedStringBytes += row.pagedStringBytes - (earlier?.row?.pagedStringBytes ?? 0)
        if row.expiresAt != nil { hasExpiringRows = true }
        guard isNew else { return }
        createdRows.append((row.id, key.bytes))
        let database = DecreeRows.Database(of: key.bytes)
        if database != .first { createdRowsByDatabase[database, default: []].append((row.id, key.bytes)) }
    }

    mutating func remove(_ key: HashedKey, id: UInt64) {
        let earlier = changeByKey.update(key) { RowChange(row: nil, idInFile: $0.map(\.idInFile) ?? id) }
        rowBytes += earlier.map { -($0.row?.value.count ?? 0) } ?? Self.entryOverheadBytes
        pagedStringBytes -= earlier?.row?.pagedStringBytes ?? 0
    }

    /// Records the change of an element. A nil `value` removes it.
    mutating func put(_ value: [UInt8]?, at place: [UInt8], of collection: UInt64) {
        let earlier = elementChangesByCollection[collection, default: SortedMap()].update(value, for: place)
        elementBytes += (value?.count ?? 0) - ((earlier ?? nil)?.count ?? 0) + (earlier == nil ? place.count + Self.entryOverheadBytes : 0)
        if earlier == nil, collection <= largestRowIDBeforeChanges { changeCountInExistingCollections += 1 }
    }

    mutating func removeElements(of collection: Collection) {
        if let changes: SortedMap = elementChangesByCollection.removeValue(forKey: collection.id) {
            let byteCount = changes.byteCount + changes.count * Self.entryOverheadBytes
            elementBytes -= byteCount
            if collection.id <= largestRowIDBeforeChanges { changeCountInExistingCollections -= changes.count }
            if changes.count > Self.largeCollectionElementCount {
                elementChangesToFreeLater.append(changes)
                rowBytes += byteCount
            }
        }
        if collection.id <= largestRowIDBeforeChanges { removedCollectionIDs.append(collection.id) }
    }

    /// Copies the changes of one key and its collection from `other`. Sizes and counts are not updated, so the result serves only for
    /// look-ups.
    mutating func copyChanges(_ key: HashedKey, andElementsOf collection: UInt64?, from other: RowChanges) {
        if let change = other[key] { _ = changeByKey.update(change, for: key) }
        if let collection { elementChangesByCollection[collection] = other.elementChangesByCollection[collection] }
    }

    /// The rows that were written and not removed again, with their keys, in no particular order.
    var writtenRows: some Sequence<(key: [UInt8], row: InMemoryRow)> {
        zip(changeByKey.keys, changeByKey.values).lazy.compactMap { key, change in change.row.map { (key, $0) } }
    }

    /// Returns the created rows with ids above `id`: those of `database`, which must not be database 0, or of all databases if it is nil.
    func createdRows(after id: UInt64, onlyIn database: DecreeRows.Database?) -> ArraySlice<(id: UInt64, key: Key)> {
        let rows = database.map { createdRowsByDatabase[$0] ?? [] } ?? createdRows
        var low = 0
        var high = rows.count
        while low < high {
            let middle = (low + high) / 2
            if rows[middle].id <= id { low = middle + 1 } else { high = middle }
        }
        return rows[low...]
    }

    /// The number of changes that touch an index page at a random position, by which the writer sizes its page cache. The other changes
    /// only overwrite rows, in page order.
    var randomAccessChangeCount: Int {
        let rowCount = changeByKey.values.count { $0.idInFile != $0.row?.id || $0.row?.expiresAt != nil }
        return elementChangesByCollection.values.reduce(rowCount + removedTTLCount + removedCollectionIDs.count) { $0 + $1.count }
    }

    /// The ids of the rows to delete from the file, ascending.
    var removedRowIDs: [UInt64] {
        changeByKey.values.compactMap { $0.idInFile == $0.row?.id ? nil : $0.idInFile }.sorted()
    }

    /// Calls `body` for each row to update or insert in the file, ascending by id, because neighbouring ids share pages. The key is passed
    /// as a closure, since an update rarely needs it.
    func forEachUpsert(_ body: (InMemoryRow, _ isInFile: Bool, _ key: () -> Key) throws(StorageError) -> Void) throws(StorageError) {
        let changes = changeByKey.values
        // Sort pairs of id and position. That is much faster than sorting the rows themselves, which would cause reference counting.
        var order = changes.indices.compactMap { place in (changes[place].row?.id).map { (id: $0, place: place) } }
        order.sort { $0.id < $1.id }
        for (index, (id, place)) in order.enumerated() {
            if index + 2 < order.count {
                changeByKey.prefetchEntry(at: order[index + 2].place)
                changes[order[index + 1].place].prefetchValue()
            }
            if let row = changes[place].row { try body(row, changes[place].idInFile == id) { changeByKey.keys[place] } }
        }
    }
}

/// The changes of a written batch, which the table does not need any more. Freeing them takes about as long as applying them did, so the
/// writer's thread does it.
final class ChangesToFree: Sendable {
    private let changes: Mutex<RowChanges?>

    init(_ changes: RowChanges) { self.changes = Mutex(changes) }

    func free() { changes.withLock { $0 = nil } }
}
