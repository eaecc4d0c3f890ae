import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeSQLite

/// Collections: their rows are like those of strings, and their elements are in the same layers over the file.
extension OverlaidRows {
    var nextCollection: UInt64 { memory.largestID + 1 }
    var countsWork: Bool { false }

    func collection(of key: [UInt8]) throws -> Collection? {
        let key = HashedKey(key)
        if let known = held(key) {
            guard let row = existing(known, of: key.bytes) else { return nil }
            guard let kind = row.kind else { throw WrongKind() }
            guard let collection = Collection(kind: kind, bytes: row.value.bytes) else {
                throw SQLiteError.damagedRow(id: row.id, of: "key_values")
            }
            return collection
        }
        guard let found = try storedRow(of: key), !isGone(found, of: key.bytes) else { return nil }
        guard found.kind != nil else { throw WrongKind() }
        return try found.collection
    }

    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        try put(key, .collection(collection), expiry, slot)
        for part in memory.ends.takeDue() { try findEnds(of: part) }
    }

    mutating func release(_ key: [UInt8]) throws {
        let key = HashedKey(key)
        let (found, writtenID) = try currentRow(key)
        guard let found else { return }
        note(key.bytes, isRemoved: true)
        removeRow(found, key, writtenID: writtenID)
    }

    func element(at place: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        if let value = heldElement(at: place, of: collection) { return value }
        let value = try stored.opened().element(at: place, of: collection)
        try effort.read(Work.lookUp + Work.ofBytes(value?.count ?? 0))
        if isAnswering {
            let found = value.map { [Element(subkey: place, value: $0)] } ?? []
            elementCache.add(found, in: ElementRange(from: place, to: place + [0]), of: collection, limit: 1)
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
        let ascending: ElementRange = ElementRange(from: range.lower, to: range.upper)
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

    /// Nil if only the file knows the element, and `.some(nil)` if it does not exist.
    func heldElement(at place: [UInt8], of collection: UInt64) -> [UInt8]?? {
        if let value = elementCache.element(at: place, of: collection) { return .some(value) }
        if let change = memory.changes.elements[collection]?[place] { return .some(change) }
        for index in memory.batches.indices {
            if let change = memory.batches[index].elements[collection]?[place] { return .some(change) }
        }
        return holdsWhole(collection) ? .some(nil) : nil
    }

    /// Nil if the look-up needs the file, or might pass many removed elements.
    func heldElements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element]? {
        guard limit > 0, !range.isEmpty else { return [] }
        if let found = elementCache.elements(in: range, of: collection, limit: limit) { return found }
        guard holdsWhole(collection), case let layers = elementLayers(of: collection), Self.areShort(layers) else { return nil }
        return LayeredElements(layers).elements(in: range, limit: limit) { _, _ in [] }
    }

    /// Whether the layers are all that there is of the collection, because it was made since the oldest of them.
    private func holdsWhole(_ collection: UInt64) -> Bool {
        collection > (memory.batches.isEmpty ? memory.changes.largestIDBefore : memory.batches[memory.batches.count - 1].largestIDBefore)
    }

    /// Newest first.
    private func elementLayers(of collection: UInt64) -> [SortedMap] {
        var layers: [SortedMap] = []
        if let changes = memory.changes.elements[collection] { layers.append(changes) }
        for index in memory.batches.indices { if let changes = memory.batches[index].elements[collection] { layers.append(changes) } }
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

extension StoredRow {
    /// The column may hold the expiry time of a hash's field.
    var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, header) }

    /// Most rows have no TTL, and are spared the call into another module.
    var ttl: RowTTL? { expiresAt == nil ? nil : RowTTL(expiresAt, kind, header) }

    /// Only for a row of a collection.
    var collection: Collection {
        get throws(SQLiteError) {
            guard let kind, let collection = Collection(kind: kind, bytes: header) else { throw .damagedRow(id: id, of: "key_values") }
            return collection
        }
    }
}

extension HeldRow {
    var keyExpiresAt: UInt64? { kind == nil ? expiresAt : RowContent.keyExpiry(expiresAt, kind, value.bytes) }
    var state: KeyState { KeyState(modifiedSlot: modifiedSlot, expiresAt: keyExpiresAt, kind: kind) }
}

extension Collection.Kind? {
    /// As the file has it.
    var number: Int64 { self.map { Int64($0.rawValue) } ?? 0 }
}
