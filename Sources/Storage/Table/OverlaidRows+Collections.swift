import Rows
import SQLite

/// Collections: their rows are like those of strings, and their elements are in the same layers over the file.
extension OverlaidRows {
    var nextCollection: UInt64 { memory.largestID + 1 }

    func collection(of key: [UInt8]) throws -> Collection? {
        let found = try currentRow(HashedKey(key)).row
        guard let found, !isDue(found.keyExpiresAt, at: memory.time) else { return nil }
        guard found.kind != nil else { throw WrongKind() }
        return try found.collection
    }

    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        try put(key, .collection(collection), expiry, slot)
    }

    mutating func release(_ key: [UInt8]) throws {
        let key = HashedKey(key)
        let (found, writtenID) = try currentRow(key)
        guard let found else { return }
        note(key.bytes, isRemoved: true)
        removeRow(found, key, writtenID: writtenID)
    }

    func element(at place: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        let (layers, isWhole) = elementLayers(of: collection)
        if let change = LayeredElements(layers).change(at: place) { return change }
        return isWhole ? nil : try stored.opened().element(at: place, of: collection)
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        let range = memory.ends.narrowed(range, of: collection)
        let (layers, isWhole) = elementLayers(of: collection)
        return try LayeredElements(layers).elements(in: range, limit: limit) { range, limit in
            isWhole ? [] : try stored.opened().elements(in: range, of: collection, limit: limit)
        }
    }

    mutating func putElement(_ value: [UInt8], at place: [UInt8], of collection: UInt64) {
        noteElement(at: place, of: collection)
        memory.ends.willPut(place, of: collection)
        memory.changes.put(value, at: place, of: collection)
    }

    mutating func removeElement(at place: [UInt8], of collection: UInt64) throws {
        noteElement(at: place, of: collection)
        memory.changes.put(nil, at: place, of: collection)
        guard let part = memory.ends.removed(place, of: collection) else { return }
        var all = part.all
        let first = try elements(in: all, of: collection, limit: 1).first
        all.isReversed = true
        let last = try elements(in: all, of: collection, limit: 1).first
        memory.ends.found(first.flatMap { first in last.map { (first.subkey, $0.subkey) } }, in: part)
    }

    mutating func removeElements(of collection: Collection) { memory.changes.removeElements(of: collection) }
}

extension StoredRow {
    /// The column may hold the expiry time of a hash's field.
    var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, header) }

    /// Only for a row of a collection.
    var collection: Collection {
        get throws(SQLiteError) {
            guard let kind, let collection = Collection(kind: kind, bytes: header) else { throw .damagedRow(id: id, of: "key_values") }
            return collection
        }
    }
}

extension HeldRow {
    var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, value) }
}

extension Collection.Kind? {
    /// As the file has it.
    var number: Int64 { self.map { Int64($0.rawValue) } ?? 0 }
}
