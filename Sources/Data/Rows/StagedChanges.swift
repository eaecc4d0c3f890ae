/// The changes of a `StagedRows`, without the base rows under them. Release the base before committing: it shares the table's in-memory
/// state, so the first write to the table would copy all of that state.
package struct StagedChanges: Sendable {
    struct Change {
        let key: Key
        /// The key's new row; nil if the key was removed.
        var row: (content: RowContent, state: KeyState)?
        /// Whether the key's old row must be removed, even if the key is written again.
        var removesOldRow: Bool
    }

    /// New collections get temporary ids from this one up. `commit` assigns their real ids.
    static let firstTemporaryID: UInt64 = 1 << 62

    /// The changed rows, ordered by each key's first change, so that every replica commits them in the same order.
    private(set) var rows: [Change] = []
    private var keyIndex = KeyListIndex()
    var elements: [UInt64: SortedMap] = [:]
    /// Collections of the base whose elements must be removed.
    var removedCollections: [Collection] = []
    /// Whether all rows of the base are removed.
    var isCleared: Bool = false
    var expired = ExpiredCounts()

    func index(of key: Key) -> Int? { keyIndex.position(of: key, among: rows.count) { rows[$0].key } }

    mutating func record(_ key: Key, _ row: (content: RowContent, state: KeyState)?, removesOldRow: Bool) {
        if let index = index(of: key) {
            rows[index].row = row
            if removesOldRow { rows[index].removesOldRow = true }
            return
        }
        if rows.isEmpty { rows.reserveCapacity(4) }
        rows.append(Change(key: key, row: row, removesOldRow: removesOldRow))
        keyIndex.update(count: rows.count) { [rows] in rows[$0].key }
    }

    package func commit(to table: inout some Rows, slot: UInt64) throws {
        if isCleared { table.removeAll() }
        if !expired.isEmpty { table.recordRemovals(expired: expired) }
        for change in rows {
            if change.removesOldRow {
                // For a collection, remove only the key's row, since a rename may have given its elements to another key.
                // `removedCollections` covers the elements.
                if try table.state(of: change.key)?.kind == nil {
                    _ = try table.remove(change.key)
                } else {
                    try table.removeKeepingElements(change.key)
                }
            }
            if let row = change.row { try write(row, at: change.key, to: &table, slot) }
        }
        for collection in removedCollections { table.removeElements(of: collection) }
    }

    private func write(_ row: (content: RowContent, state: KeyState), at key: Key, to table: inout some Rows, _ slot: UInt64) throws {
        let expiry: Expiry = row.state.expiresAt.map { .at($0) } ?? .never
        guard case .collection(var collection) = row.content else {
            if case .string(let value) = row.content { try table.put(key, value, expiry: expiry, slot: slot) }
            return
        }
        let changed = elements[collection.id] ?? SortedMap()
        if collection.id >= Self.firstTemporaryID {
            // Remove any expired row of the key first, since that row would take the new id.
            _ = try table.remove(key)
            collection.id = table.nextCollectionID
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
