/// The reference table: rows in memory. Tests compare SQLite's results with it.
package struct MemoryRows: Rows, Sendable {
    package struct Row: Hashable, Sendable {
        package let id: UInt64
        package let key: [UInt8]
        /// The string, or a collection's encoded metadata.
        package var value: [UInt8]
        package var kind: Collection.Kind?
        package let createdSlot: UInt64
        package var modifiedSlot: UInt64
        package var expiresAt: UInt64?
    }

    package private(set) var time: UInt64 = 0

    /// The rows, in ascending order of id.
    package private(set) var rows: [Row] = []
    package private(set) var largestID: UInt64 = 0
    package private(set) var otherDatabaseCounts = OtherDatabaseKeyCounts()
    /// Each key's row id. Never iterate over this dictionary: its order changes from run to run.
    private var rowIDsByKey: [[UInt8]: UInt64] = [:]
    private var elements: [UInt64: SortedMap] = [:]
    private var flushedRows = FlushedRows()

    package init() {}

    package var count: UInt64 { UInt64(rows.count) }

    package var ttlCounts: TTLCounts {
        rows.reduce(into: TTLCounts()) { counts, row in counts.replace(nil, with: RowTTL(row.expiresAt, row.kind, row.value), of: row.key) }
    }

    package func row(of key: [UInt8]) -> Row? { index(of: key).map { rows[$0] } }

    package mutating func advance(to time: UInt64) { self.time = max(self.time, time) }

    package mutating func clearTime() { time = 0 }

    package mutating func hideFlushedRows(_ flushedRows: FlushedRows) { self.flushedRows = flushedRows }

    package func value(of key: [UInt8]) throws -> [UInt8]? {
        guard let row = liveRow(key) else { return nil }
        guard row.kind == nil else { throw WrongKind() }
        return row.value
    }

    package func length(of key: [UInt8]) throws -> Int? { try value(of: key)?.count }

    package func state(of key: [UInt8]) -> KeyState? {
        liveRow(key).map { KeyState(modifiedSlot: $0.modifiedSlot, expiresAt: $0.keyExpiresAt, kind: $0.kind) }
    }

    package mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) {
        put(key, .string(value), expiry, slot)
    }

    private mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) {
        var keyExpiresAt: UInt64? = if case .at(let instant) = expiry { instant } else { nil }
        let kind = content.kind
        if let index = self.index(of: key) {
            if isExpiredOrFlushed(rows[index]) || rows[index].kind != kind {
                _ = remove(key)
            } else {
                if expiry == .unchanged { keyExpiresAt = rows[index].keyExpiresAt }
                let (value, expiresAt) = content.row(expiresAt: keyExpiresAt)
                rows[index].value = value.bytes
                rows[index].modifiedSlot = slot
                rows[index].expiresAt = expiresAt
                return
            }
        }
        let (value, expiresAt) = content.row(expiresAt: keyExpiresAt)
        largestID += 1
        otherDatabaseCounts.add(1, of: key)
        rowIDsByKey[key] = largestID
        rows.append(
            Row(id: largestID, key: key, value: value.bytes, kind: kind, createdSlot: slot, modifiedSlot: slot, expiresAt: expiresAt))
    }

    package mutating func remove(_ key: [UInt8]) -> Bool {
        guard let index = self.index(of: key) else { return false }
        if let collection = rows[index].collection { removeElements(of: collection) }
        return removeRow(key, index)
    }

    private mutating func removeRow(_ key: [UInt8], _ index: Int) -> Bool {
        let existed = !isExpiredOrFlushed(rows[index])
        otherDatabaseCounts.add(-1, of: key)
        rowIDsByKey[key] = nil
        rows.remove(at: index)
        return existed
    }

    package mutating func removeAll() {
        elements = [:]
        rowIDsByKey = [:]
        rows = []
        otherDatabaseCounts = OtherDatabaseKeyCounts()
    }

    private func liveRow(_ key: [UInt8]) -> Row? { row(of: key).flatMap { isExpiredOrFlushed($0) ? nil : $0 } }

    private func isExpiredOrFlushed(_ row: Row) -> Bool {
        hasExpiryPassed(row.keyExpiresAt, at: time) || flushedRows.contains(row.id, of: row.key)
    }

    package func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: [UInt8])] {
        guard id < largestID else { return [] }
        return rows[firstIndex(notBelow: id + 1)...].prefix(max(limit, 0)).map { ($0.id, $0.key) }
    }

    private func index(of key: [UInt8]) -> Int? { rowIDsByKey[key].map(firstIndex(notBelow:)) }

    private func firstIndex(notBelow id: UInt64) -> Int {
        var low = 0
        var high = rows.count
        while low < high {
            let middle = (low + high) / 2
            if rows[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension MemoryRows.Row {
    fileprivate var keyExpiresAt: UInt64? { RowContent.keyExpiry(expiresAt, kind, value) }

    fileprivate var collection: Collection? { kind.flatMap { Collection(kind: $0, bytes: value) } }
}

extension MemoryRows {
    package func collection(of key: [UInt8]) throws -> Collection? {
        guard let row = liveRow(key) else { return nil }
        guard let collection = row.collection else { throw WrongKind() }
        return collection
    }

    package func element(at subkey: [UInt8], of collection: UInt64) -> [UInt8]? { elements[collection]?[subkey] ?? nil }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element] {
        guard let all = elements[collection] else { return [] }
        var found: [Element] = []
        var position = all.position(notBelow: range.isReversed ? range.upper : range.lower)
        if range.isReversed { position = all.before(position) }
        while found.count < limit, let entry = all.entry(at: position),
            range.isReversed ? !entry.key.precedes(range.lower) : entry.key.precedes(range.upper)
        {
            if let value = entry.value { found.append(Element(subkey: entry.key, value: value)) }
            position = range.isReversed ? all.before(position) : all.after(position)
        }
        return found
    }

    /// All elements, each with the id of its collection.
    package var allElements: [(collection: UInt64, element: Element)] {
        elements.flatMap { collection, elements in
            elements.entries.compactMap { entry in entry.value.map { (collection, Element(subkey: entry.key, value: $0)) } }
        }
    }

    package var nextCollectionID: UInt64 { largestID + 1 }
    package var isWorkCounted: Bool { false }

    package mutating func reserveCollectionID() -> UInt64 {
        largestID += 1
        return largestID
    }

    package mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) {
        put(key, .collection(collection), expiry, slot)
    }

    package mutating func putElement(_ value: [UInt8], at subkey: [UInt8], of collection: UInt64) {
        elements[collection, default: SortedMap()].update(value, for: subkey)
    }

    package mutating func removeElement(at subkey: [UInt8], of collection: UInt64) { elements[collection]?.removeValue(for: subkey) }

    package mutating func removeKeepingElements(_ key: [UInt8]) {
        if let index = self.index(of: key) { _ = removeRow(key, index) }
    }

    package mutating func removeElements(of collection: Collection) { elements[collection.id] = nil }
}

extension MemoryRows: Hashable {
    package static func == (left: MemoryRows, right: MemoryRows) -> Bool {
        left.largestID == right.largestID && left.time == right.time && left.rows == right.rows && left.elements == right.elements
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(largestID)
        hasher.combine(rows)
    }
}
