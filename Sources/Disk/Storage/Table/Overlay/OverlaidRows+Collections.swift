import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeSQLite

/// Collections: their rows are like those of strings, and their elements are in the same layers over the file.
extension OverlaidRows {
    var nextCollection: UInt64 { memory.largestID + 1 }
    var countsWork: Bool { false }

    func collection(of key: [UInt8]) throws -> Collection? {
        guard let row = try header(of: HashedKey(key)), !isGone(row, of: key) else { return nil }
        return try collection(in: row)
    }

    func collection(in row: RowHeader) throws -> Collection {
        guard let kind = row.kind else { throw WrongKind() }
        guard let collection = Collection(kind: kind, bytes: row.header) else {
            throw StorageError.damagedRow(id: row.id, of: "key_values", in: stored.path)
        }
        return collection
    }

    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        try put(key, .collection(collection), expiry, slot)
        for part in memory.ends.takeDue() {
            // A list's row has its ends, and no command takes a hash's fields from one end.
            let isNeedless: Bool = collection.kind == .list || collection.kind == .hash && part.tag == MemberSubkey.tag
            if !isNeedless || part.collection != collection.id { try findEnds(of: part) }
        }
    }

    mutating func release(_ key: [UInt8]) throws {
        let key = HashedKey(key)
        guard let found = try header(of: key) else { return }
        note(key.bytes, isRemoved: true)
        removeRow(found, key)
    }

    func element(at place: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        if case .known(let value) = residentElement(at: place, of: collection) { return value }
        let value = try stored.opened().element(at: place, of: collection)
        try effort.read(Work.lookUp + Work.ofBytes(value?.count ?? 0))
        if isAnswering {
            let found = value.map { [Element(subkey: place, value: $0)] } ?? []
            elementCache.add(found, in: ElementRange(from: place, to: place.appending(0)), of: collection, limit: 1)
        }
        return value
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        guard limit > 0, !range.isEmpty else { return [] }
        let found = try cachedElements(in: range, of: collection, limit: limit)
        try effort.read(found.reduce(0) { $0 + Work.ofReading($1) })
        effort.hasReadRange = true
        return found
    }

    /// Unlike the other reads of a write, this one fills the cache: the next write searches the same index.
    func indexElement(in range: ElementRange, of collection: UInt64) throws -> Element? {
        guard !isAnswering, !range.isEmpty else { return try elements(in: range, of: collection, limit: 1).first }
        let found: [Element] = try elementCache.elements(in: range, of: collection, limit: 1) ?? cacheIndex(in: range, of: collection)
        try effort.read(found.count)
        effort.hasReadRange = true
        return found.first
    }

    /// Returns the first element of the range. A search backwards begins at a random place, so it caches the neighbours on both sides.
    private func cacheIndex(in range: ElementRange, of collection: UInt64) throws -> [Element] {
        let layers: [SortedMap] = elementLayers(of: collection)
        func cache(_ range: ElementRange, limit: Int) throws -> [Element] {
            let found: [Element] = try elements(in: range, of: collection, layers, limit: limit)
            elementCache.add(found, in: range, of: collection, limit: limit)
            return found
        }
        let found: [Element] = try cache(range, limit: 1)
        let ascending = ElementRange(from: range.lower, to: range.upper)
        guard range.isReversed, let first = found.first, let above = elementCache.rangeAhead(of: ascending, found) else { return found }
        for side in [range.following(first.subkey), above] where !side.isEmpty { _ = try cache(side, limit: Self.indexAheadCount) }
        return found
    }

    /// Reading this many elements costs about twice as much as finding the first one.
    private static let indexAheadCount: Int = 8

    private func cachedElements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        if let found = elementCache.elements(in: range, of: collection, limit: limit) { return found }
        let layers = elementLayers(of: collection)
        let found = try elements(in: range, of: collection, layers, limit: limit)
        guard isAnswering, !holdsWhole(collection) || !Self.areShort(layers) else { return found }
        elementCache.add(found, in: range, of: collection, limit: limit)
        if found.count < limit, let ahead = elementCache.rangeAhead(of: range, found) {
            let limit = ElementCache.aheadCount
            elementCache.add(try elements(in: ahead, of: collection, layers, limit: limit), in: ahead, of: collection, limit: limit)
        }
        return found
    }

    private func elements(in range: ElementRange, of collection: UInt64, _ layers: [SortedMap], limit: Int) throws -> [Element] {
        try LayeredElements(layers).elements(in: memory.ends.narrowed(range, of: collection), limit: limit) { range, limit in
            holdsWhole(collection) ? [] : try stored.opened().elements(in: range, of: collection, limit: limit)
        }
    }

    private func residentElement(at place: [UInt8], of collection: UInt64) -> Lookup<Bytes> {
        if let value = elementCache.element(at: place, of: collection) { return .known(value) }
        if let change = memory.changes.elements[collection]?[place] { return .known(change) }
        if let change = memory.batch.elements[collection]?[place] { return .known(change) }
        return holdsWhole(collection) ? .known(nil) : .miss
    }

    /// Returns the elements for an inline read, or nil if the look-up might pass many removed ones.
    func inlineElements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element]? {
        guard limit > 0, !range.isEmpty else { return [] }
        if let found = elementCache.elements(in: range, of: collection, limit: limit) { return found }
        return Self.areShort(elementLayers(of: collection)) ? try cachedElements(in: range, of: collection, limit: limit) : nil
    }

    /// Whether the layers are all that there is of the collection, because it was made since the older of them.
    private func holdsWhole(_ collection: UInt64) -> Bool { collection > memory.batch.largestIDBefore }

    /// Newest first.
    private func elementLayers(of collection: UInt64) -> [SortedMap] {
        var layers: [SortedMap] = []
        if let changes = memory.changes.elements[collection] { layers.append(changes) }
        if let changes = memory.batch.elements[collection] { layers.append(changes) }
        return layers
    }

    private static func areShort(_ layers: [SortedMap]) -> Bool { layers.reduce(0) { $0 + $1.count } <= 128 }

    mutating func putElement(_ value: [UInt8], at place: [UInt8], of collection: UInt64) {
        noteElement(at: place, of: collection)
        effort.addWrite()
        if FieldExpiry.mayBegin(with: value, at: place) { chargeExpiry(ExpiryWork.ofField) }
        memory.ends.willPut(place, of: collection)
        memory.changes.put(value, at: place, of: collection)
        elementCache.put(value, at: place, of: collection)
    }

    mutating func removeElement(at place: [UInt8], of collection: UInt64) throws {
        noteElement(at: place, of: collection)
        effort.addWrite()
        memory.changes.put(nil, at: place, of: collection)
        elementCache.put(nil, at: place, of: collection)
        if let part = memory.ends.removed(place, of: collection) {
            // While nobody reads ranges, nobody passes what has been removed.
            if effort.hasReadRange { try findEnds(of: part) } else { memory.ends.postpone(part) }
        }
    }

    private mutating func findEnds(of part: ElementEnds.Part) throws {
        let collection = part.collection
        var all = part.all
        let first = try elements(in: all, of: collection, limit: 1).first
        all.isReversed = true
        let last = try elements(in: all, of: collection, limit: 1).first
        memory.ends.found(first.flatMap { first in last.map { (first.subkey, $0.subkey) } }, in: part)
        effort.hasReadRange = false
    }

    mutating func removeElements(of collection: Collection) {
        memory.changes.removeElements(of: collection)
        elementCache.remove(collection.id)
    }
}
