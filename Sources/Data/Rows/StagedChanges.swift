/// What `StagedRows` has changed, without the rows below. While a copy of a table's rows is alive, the first write to the table copies
/// everything that it holds in memory. So a commit needs the changes alone.
package struct StagedChanges: Sendable {
    struct Change {
        let key: Key
        /// Nil if the key does not exist any more.
        var row: (content: RowContent, state: KeyState)?
        /// The key had a row, which goes also if the key is written again.
        var replaces: Bool
    }

    /// Collections that are made here have numbers from this one on, until `commit`.
    static let firstMade: UInt64 = 1 << 62

    /// In the order of the keys' first changes. So every replica makes the changes in the same order.
    private(set) var rows: [Change] = []
    private var indexes = KeyListIndex()
    var elements: [UInt64: SortedMap] = [:]
    /// Collections of the base that go with their elements.
    var removed: [Collection] = []
    /// All rows of the base are gone.
    var isCleared: Bool = false
    var expired = ExpiredCounts()

    func index(of key: Key) -> Int? { indexes.position(of: key, among: rows.count) { rows[$0].key } }

    mutating func note(_ key: Key, _ row: (content: RowContent, state: KeyState)?, replaces: Bool) {
        if let index = index(of: key) {
            rows[index].row = row
            if replaces { rows[index].replaces = true }
            return
        }
        if rows.isEmpty { rows.reserveCapacity(4) }
        rows.append(Change(key: key, row: row, replaces: replaces))
        indexes.update(count: rows.count) { [rows] in rows[$0].key }
    }

    package func commit(to table: inout some Rows, slot: UInt64) throws {
        if isCleared { table.removeAll() }
        if !expired.isEmpty { table.note(expired: expired) }
        for change in rows {
            if change.replaces {
                // A renamed collection is at another key, so elements are removed apart from their row.
                if try table.state(of: change.key)?.kind == nil { _ = try table.remove(change.key) } else { try table.release(change.key) }
            }
            if let row = change.row { try write(row, at: change.key, to: &table, slot) }
        }
        for collection in removed { table.removeElements(of: collection) }
    }

    private func write(_ row: (content: RowContent, state: KeyState), at key: Key, to table: inout some Rows, _ slot: UInt64) throws {
        let expiry: Expiry = row.state.expiresAt.map { .at($0) } ?? .never
        guard case .collection(var collection) = row.content else {
            if case .string(let value) = row.content { try table.put(key, value, expiry: expiry, slot: slot) }
            return
        }
        let changed = elements[collection.id] ?? SortedMap()
        if collection.id >= Self.firstMade {
            // An expired row of the key has to go first, since it would take the number.
            _ = try table.remove(key)
            collection.id = table.nextCollection
        }
        for (subkey, value) in changed.entries {
            if let value {
                try table.putElement(value, at: subkey, of: collection.id)
            } else {
                try table.removeElement(at: subkey, of: collection.id)
            }
        }
        try table.put(key, collection, expiry: expiry, slot: slot)
    }
}
