/// Changes that are not written to the rows yet. Reads through this value see them.
package struct StagedRows<Base: ReadableRows>: Rows {
    private struct Change {
        /// Nil if the key does not exist any more.
        var row: (content: RowContent, state: KeyState)?
        /// The key had a row, which goes also if the key is written again.
        var replaces: Bool
    }

    private let base: Base
    private var changes: [[UInt8]: Change] = [:]
    /// The changed keys, in the order of their first changes. So every replica makes the changes in the same order.
    private var order: [[UInt8]] = []
    private var elements: [UInt64: SortedMap] = [:]
    /// Collections of `base` that go with their elements.
    private var removed: [Collection] = []
    private var madeCount: UInt64 = 0
    /// All rows of `base` are gone.
    package private(set) var isCleared = false
    /// How many more keys there are after the changes. Without those that were there before `removeAll`.
    private var addedCount: Int64 = 0
    /// The same by database.
    private var addedOthers = OtherDatabases()

    /// `time` is the one that commands see. It may be earlier than that of `base`, if nothing that they read has expired in between.
    package init(over base: Base, at time: UInt64? = nil) {
        self.base = base
        self.time = time ?? base.time
    }

    package let time: UInt64
    package var count: UInt64 { UInt64(clamping: (isCleared ? 0 : Int64(clamping: base.count)) + addedCount) }
    package var others: OtherDatabases { isCleared ? addedOthers : base.others + addedOthers }
    package var largestID: UInt64 { base.largestID }

    /// The log's time is that of the whole transaction.
    package mutating func advance(to time: UInt64) {}
    package mutating func forgetTime() {}

    package func value(of key: [UInt8]) throws -> [UInt8]? {
        guard let change = changes[key] else { return isCleared ? nil : try base.value(of: key) }
        switch change.row?.content {
        case nil: return nil
        case .string(let value): return value
        case .collection: throw WrongKind()
        }
    }

    package func length(of key: [UInt8]) throws -> Int? {
        if changes[key] != nil { return try value(of: key)?.count }
        return isCleared ? nil : try base.length(of: key)
    }

    package func state(of key: [UInt8]) throws -> KeyState? {
        if let change = changes[key] { return change.row?.state }
        return isCleared ? nil : try base.state(of: key)
    }

    package mutating func put(_ key: [UInt8], _ value: [UInt8], expiry: Expiry, slot: UInt64) throws {
        if try state(of: key)?.kind != nil { _ = try remove(key) }
        try put(key, .string(value), expiry, slot)
    }

    private mutating func put(_ key: [UInt8], _ content: RowContent, _ expiry: Expiry, _ slot: UInt64) throws {
        let existing = try state(of: key)
        let expiresAt: UInt64? =
            switch expiry {
            case .never: nil
            case .unchanged: existing?.expiresAt
            case .at(let instant): instant
            }
        if existing == nil { count(1, key) }
        let state = KeyState(modifiedSlot: slot, expiresAt: expiresAt, kind: content.kind)
        note(key, (content, state), replaces: changes[key]?.replaces ?? false)
    }

    package mutating func remove(_ key: [UInt8]) throws -> Bool {
        guard let state = try state(of: key) else { return false }
        if state.kind != nil, let collection = try collection(of: key) { removeElements(of: collection) }
        count(-1, key)
        note(key, nil, replaces: true)
        return true
    }

    package mutating func removeAll() {
        self = StagedRows(over: base, at: time)
        isCleared = true
    }

    /// Also those that are only staged.
    package mutating func removeAll(in database: Database) throws {
        if size(of: database) == count { return removeAll() }
        try removeEach(in: database)
        for key in order where Database(of: key) == database { _ = try remove(key) }
    }

    package func added(to database: Database) -> Int64 { database == .first ? addedCount - addedOthers.total : addedOthers[database] }

    private mutating func count(_ change: Int64, _ key: [UInt8]) {
        addedCount += change
        addedOthers.add(change, of: key)
    }

    private mutating func note(_ key: [UInt8], _ row: (content: RowContent, state: KeyState)?, replaces: Bool) {
        if changes.updateValue(Change(row: row, replaces: replaces), forKey: key) == nil { order.append(key) }
    }

    /// Rows that are only staged have no id yet, and are left out.
    package func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: [UInt8])] {
        isCleared ? [] : try base.keys(after: id, limit: limit)
    }

    package func isChanged(_ key: [UInt8]) -> Bool { changes[key] != nil }

    /// The rows as they are after the changes, in the order of the first changes. Nil for a key that does not exist any more.
    package var changedRows: [(key: [UInt8], row: (content: RowContent, expiresAt: UInt64?)?)] {
        order.map { key in (key, changes[key]?.row.map { ($0.content, $0.state.expiresAt) }) }
    }
}

/// Collections that are made here have numbers of their own until `commit`.
extension StagedRows {
    private static var firstMade: UInt64 { 1 << 62 }

    package var nextCollection: UInt64 { Self.firstMade + madeCount }

    package func collection(of key: [UInt8]) throws -> Collection? {
        guard let change = changes[key] else { return isCleared ? nil : try base.collection(of: key) }
        switch change.row?.content {
        case nil: return nil
        case .string: throw WrongKind()
        case .collection(let collection): return collection
        }
    }

    package func element(at subkey: [UInt8], of collection: UInt64) throws -> [UInt8]? {
        if let change = elements[collection]?[subkey] { return change }
        return collection >= Self.firstMade ? nil : try base.element(at: subkey, of: collection)
    }

    package func elements(in range: ElementRange, of collection: UInt64, limit: Int) throws -> [Element] {
        try LayeredElements(elements[collection].map { [$0] } ?? []).elements(in: range, limit: limit) { range, limit in
            collection >= Self.firstMade ? [] : try base.elements(in: range, of: collection, limit: limit)
        }
    }

    package mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) throws {
        if collection.id == nextCollection { madeCount += 1 }
        try put(key, .collection(collection), expiry, slot)
    }

    package mutating func putElement(_ value: [UInt8], at subkey: [UInt8], of collection: UInt64) {
        elements[collection, default: SortedMap()].update(value, for: subkey)
    }

    package mutating func removeElement(at subkey: [UInt8], of collection: UInt64) {
        elements[collection, default: SortedMap()].update(nil, for: subkey)
    }

    package mutating func release(_ key: [UInt8]) throws {
        guard try state(of: key) != nil else { return }
        count(-1, key)
        note(key, nil, replaces: true)
    }

    package mutating func removeElements(of collection: Collection) {
        elements[collection.id] = nil
        if collection.id < Self.firstMade { removed.append(collection) }
    }
}

extension StagedRows {
    /// The changes alone, for `commit`. While a copy of the base is alive, the first write to it copies everything that it holds in memory.
    package func withoutBase() -> StagedRows<MemoryRows> {
        var other = StagedRows<MemoryRows>(over: MemoryRows())
        other.changes = changes.mapValues { .init(row: $0.row, replaces: $0.replaces) }
        (other.order, other.elements, other.removed, other.isCleared) = (order, elements, removed, isCleared)
        return other
    }

    package func commit(to rows: inout some Rows, slot: UInt64) throws {
        if isCleared { rows.removeAll() }
        for key in order {
            guard let change = changes[key] else { continue }
            if change.replaces {
                // A renamed collection is at another key, so elements are removed apart from their row.
                if try rows.state(of: key)?.kind == nil { _ = try rows.remove(key) } else { try rows.release(key) }
            }
            if let row = change.row { try write(row, at: key, to: &rows, slot) }
        }
        for collection in removed { rows.removeElements(of: collection) }
    }

    private func write(
        _ row: (content: RowContent, state: KeyState), at key: [UInt8], to rows: inout some Rows, _ slot: UInt64
    ) throws {
        let expiry: Expiry = row.state.expiresAt.map { .at($0) } ?? .never
        guard case .collection(var collection) = row.content else {
            if case .string(let value) = row.content { try rows.put(key, value, expiry: expiry, slot: slot) }
            return
        }
        let changed = elements[collection.id] ?? SortedMap()
        if collection.id >= Self.firstMade {
            // An expired row of the key has to go first, since it would take the number.
            _ = try rows.remove(key)
            collection.id = rows.nextCollection
        }
        for (subkey, value) in changed.entries {
            if let value {
                try rows.putElement(value, at: subkey, of: collection.id)
            } else {
                try rows.removeElement(at: subkey, of: collection.id)
            }
        }
        try rows.put(key, collection, expiry: expiry, slot: slot)
    }
}
