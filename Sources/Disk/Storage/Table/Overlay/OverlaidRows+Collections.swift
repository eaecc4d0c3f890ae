import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeSQLite

/// Reads and writes collections. A collection has one row for its key, like a string. Its elements are looked up in the same order as rows:
/// in the cache, in the changes since the last batch, in the last batch, and in the file.
extension OverlaidRows {
    var nextCollectionID: UInt64 { memory.largestRowID + 1 }
    var isWorkCounted: Bool { false }

    func collection(of key: [UInt8]) throws -> Collection? {
        guard let row = try header(of: HashedKey(key)), !isExpiredOrFlushed(row, of: key) else { return nil }
        return try collection(in: row)
    }

    func collection(in row: RowHeader) throws -> Collection {
        guard let kind = row.kind else { throw WrongKind() }
        guard let collection = Collection(kind: kind, bytes: row.collectionHeader) else {
            throw StorageError.damagedRow(id: row.id, of: "key_values", in: fileReader.path)
        }
        return collection
    }

    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        try put(key, .collection(collection), expiry, slot)
        for section in memory.subkeyBounds.takeSectionsToRefresh() {
            // Skip refreshing the cached subkey bounds where they would not help: a list's row already stores its bounds, and no command
            // pops a hash's fields from one end.
            let isNeedless = collection.kind == .list || collection.kind == .hash && section.firstSubkeyByte == MemberSubkey.tag
            if !isNeedless || section.collectionID != collection.id { try refreshSubkeyBounds(of: section) }
        }
    }

    mutating func removeKeepingElements(_ key: [UInt8]) throws {
        let key = HashedKey(key)
        guard let found = try header(of: key) else { return }
        trackKeyChange(key.bytes, isRemoved: true)
        removeRow(found, key)
    }

    func element(at place: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        if case .known(let value) = lookUpElementInMemory(at: place, of: collection) { return value }
        let value = try fileReader.statementsForLookUp().element(at: place, of: collection)
        try costMeter.addReadCost(Work.lookUp + Work.ofBytes(value?.count ?? 0))
        if isRunningQueryOrJob {
            let found = value.map { [Element(subkey: place, value: $0)] } ?? []
            elementCache.addReadResult(found, in: ElementRange(from: place, to: place.appending(0)), of: collection, limit: 1)
        }
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard limit > 0, !range.isEmpty else { return [] }
        let found = try elementsThroughCache(in: range, of: collection, limit: limit)
        try costMeter.addReadCost(found.reduce(0) { $0 + Work.ofReading($1) })
        costMeter.hasReadElementRange = true
        return found
    }

    func checkReadFitsLimit(elementCount: UInt64) throws(TooMuchWork) { try costMeter.requireReadBudget(Int(clamping: elementCount)) }

    /// Passes the range's elements to `body` directly from the file, and returns whether that was possible. It is only for a `TableView`
    /// with no unwritten changes to the collection. Other reads must use the cache and stay within their time slice.
    func tryReadingInPlace(_ range: ElementRange, of collection: UInt64, _ body: InPlaceElementVisitor) throws -> Bool {
        guard belongsToTableView, !range.isEmpty, !isEntirelyInMemory(collection), elementChangesInMemory(of: collection).isEmpty else {
            return false
        }
        try fileReader.statementsForLookUp().forEachElement(in: range, of: collection, limit: .max, body)
        return true
    }

    /// Returns the first element in a range of a collection's internal index, such as a sorted set's index of ranks. The result is cached
    /// even during a write, which is otherwise not done, since the next write searches the same index.
    func firstRankIndexElement(in range: ElementRange, of collection: UInt64) throws -> Element? {
        guard !isRunningQueryOrJob, !range.isEmpty else { return try elements(in: range, of: collection, limit: 1).first }
        let found: [Element] =
            try elementCache.elements(in: range, of: collection, limit: 1) ?? readAndCacheFirstElement(in: range, of: collection)
        try costMeter.addReadCost(found.count)
        costMeter.hasReadElementRange = true
        return found.first
    }

    /// Reads, caches and returns the first element of a range in a collection's internal index. A backward search begins at a random
    /// position, so it also caches the neighbours on both sides for later searches.
    private func readAndCacheFirstElement(in range: ElementRange, of collection: UInt64) throws -> [Element] {
        let layers = elementChangesInMemory(of: collection)
        func cache(_ range: ElementRange, limit: Int) throws -> [Element] {
            let found = try elements(in: range, of: collection, layers, limit: limit)
            elementCache.addReadResult(found, in: range, of: collection, limit: limit)
            return found
        }
        let found = try cache(range, limit: 1)
        let ascending = ElementRange(from: range.lower, to: range.upper)
        guard range.isReversed, let first = found.first, let above = elementCache.readAheadRange(of: ascending, found) else { return found }
        for side in [range.following(first.subkey), above] where !side.isEmpty { _ = try cache(side, limit: Self.neighboursToCachePerSide) }
        return found
    }

    /// How many neighbours on each side are cached with an element of a collection's internal index. Reading this many costs about twice as
    /// much as finding the element itself.
    private static let neighboursToCachePerSide: Int = 8

    private func elementsThroughCache(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        if let found = elementCache.elements(in: range, of: collection, limit: limit) { return found }
        let layers = elementChangesInMemory(of: collection)
        let found = try elements(in: range, of: collection, layers, limit: limit)
        guard isRunningQueryOrJob, !isEntirelyInMemory(collection) || !Self.haveFewChanges(layers) else { return found }
        elementCache.addReadResult(found, in: range, of: collection, limit: limit)
        if found.count < limit, let ahead = elementCache.readAheadRange(of: range, found) {
            let limit = ElementCache.readAheadElementCount
            elementCache.addReadResult(
                try elements(in: ahead, of: collection, layers, limit: limit), in: ahead, of: collection, limit: limit)
        }
        return found
    }

    private func elements(in range: ElementRange, of collection: UInt64, _ layers: [SortedMap], limit: Int) throws -> [Element] {
        try LayeredElements(layers).elements(in: memory.subkeyBounds.narrowedToBounds(range, of: collection), limit: limit) {
            range, limit in
            isEntirelyInMemory(collection) ? [] : try fileReader.statementsForLookUp().elements(in: range, of: collection, limit: limit)
        }
    }

    private func lookUpElementInMemory(at place: [UInt8], of collection: UInt64) -> MemoryLookup<Bytes> {
        if let value = elementCache.element(at: place, of: collection) { return .known(value) }
        if let change = memory.changesSinceLastBatch.elementChangesByCollection[collection]?[place] { return .known(change) }
        if let change = memory.lastBatch.elementChangesByCollection[collection]?[place] { return .known(change) }
        return isEntirelyInMemory(collection) ? .known(nil) : .miss
    }

    /// Returns the elements for a read on the event loop. Returns nil if they are not cached and the collection has many unwritten changes,
    /// since skipping many removed elements could block the loop for too long.
    func elementsForInlineRead(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]? {
        guard limit > 0, !range.isEmpty else { return [] }
        if let found = elementCache.elements(in: range, of: collection, limit: limit) { return found }
        return Self.haveFewChanges(elementChangesInMemory(of: collection))
            ? try elementsThroughCache(in: range, of: collection, limit: limit) : nil
    }

    /// Whether the collection was created in the last batch or after it. Memory then has all of its elements.
    private func isEntirelyInMemory(_ collection: UInt64) -> Bool { collection > memory.lastBatch.largestRowIDBeforeChanges }

    /// Returns the collection's element changes that are in memory: first those since the last batch, then those of the last batch.
    private func elementChangesInMemory(of collection: UInt64) -> [SortedMap] {
        var layers: [SortedMap] = []
        if let changes = memory.changesSinceLastBatch.elementChangesByCollection[collection] { layers.append(changes) }
        if let changes = memory.lastBatch.elementChangesByCollection[collection] { layers.append(changes) }
        return layers
    }

    private static func haveFewChanges(_ layers: [SortedMap]) -> Bool { layers.reduce(0) { $0 + $1.count } <= 128 }

    mutating func putElement(_ value: [UInt8], at place: [UInt8], of collection: UInt64) {
        trackElementChange(at: place, of: collection)
        costMeter.addWriteCost()
        if FieldExpiry.mayStartTTL(with: value, at: place) { addExpiryWorkDebt(KeyRemovalCost.costPerHashField) }
        memory.subkeyBounds.widenBoundsToInclude(place, of: collection)
        memory.changesSinceLastBatch.put(value, at: place, of: collection)
        elementCache.updateIfCached(value, at: place, of: collection)
    }

    mutating func removeElement(at place: [UInt8], of collection: UInt64) throws {
        trackElementChange(at: place, of: collection)
        costMeter.addWriteCost()
        memory.changesSinceLastBatch.put(nil, at: place, of: collection)
        elementCache.updateIfCached(nil, at: place, of: collection)
        if let section = memory.subkeyBounds.countRemovalTowardRefresh(place, of: collection) {
            // Refresh the cached first and last subkey, so that range reads skip the removed elements. If no range has been read, that can
            // wait until the command is done.
            if costMeter.hasReadElementRange { try refreshSubkeyBounds(of: section) } else { memory.subkeyBounds.markForRefresh(section) }
        }
    }

    private mutating func refreshSubkeyBounds(of section: SubkeyBoundsCache.CollectionSection) throws {
        let collection = section.collectionID
        var all = section.wholeSubkeyRange
        let first = try elements(in: all, of: collection, limit: 1).first
        all.isReversed = true
        let last = try elements(in: all, of: collection, limit: 1).first
        memory.subkeyBounds.setSubkeyBounds(first.flatMap { first in last.map { (first.subkey, $0.subkey) } }, in: section)
        costMeter.hasReadElementRange = false
    }

    mutating func removeElements(of collection: Collection) {
        memory.changesSinceLastBatch.removeElements(of: collection)
        elementCache.remove(collection.id)
    }
}
