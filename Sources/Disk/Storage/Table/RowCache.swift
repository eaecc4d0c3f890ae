/// The current rows of the keys that were used lately. The cache is write-through, so a cache hit needs no other look-up.
///
/// It evicts by the clock algorithm: a hand sweeps the keys, and drops those that were not used since its last pass.
final class RowCache {
    private struct Entry {
        /// Nil if the key does not exist.
        var row: HeldRow?
        var isUsed = false
    }

    private var entries = KeyMap<Entry>()
    private var hand = 0
    private var byteCount = 0
    private(set) var bytesMax: Int

    /// What the map and the allocator take for each key.
    private static let entryBytes = 192

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    /// Nil for a cache miss, and `.some(nil)` if it is known not to exist.
    func row(of key: HashedKey) -> HeldRow?? {
        guard let index = entries.index(of: key) else { return nil }
        entries.values[index].isUsed = true
        return .some(entries.values[index].row)
    }

    /// Nil for a cache miss. It does not copy the row.
    func hasStringOrNothing(at key: HashedKey) -> Bool? { entries.index(of: key).map { entries.values[$0].row?.kind == nil } }

    func put(_ row: HeldRow?, at key: HashedKey) {
        // One long value must not evict all others.
        guard row?.value.count ?? 0 <= max(bytesMax / 4, 1 << 20) else { return entries.index(of: key).map(remove(at:)) ?? () }
        byteCount += row?.value.count ?? 0
        if let index = entries.index(of: key) {
            byteCount -= entries.values[index].row?.value.count ?? 0
            entries.values[index].row = row
        } else {
            _ = entries.update(Entry(row: row), for: key)
            byteCount += Self.entryBytes + key.bytes.count
        }
        while byteCount > bytesMax { moveHand() }
    }

    func fit(bytesMax: Int) {
        self.bytesMax = bytesMax
        // The map itself never shrinks.
        if byteCount / 16 > bytesMax { removeAll() }
        while byteCount > bytesMax { moveHand() }
    }

    func removeAll() {
        entries = KeyMap()
        byteCount = 0
    }

    private func moveHand() {
        hand = (hand + 1) % entries.keys.count
        if entries.values[hand].isUsed {
            entries.values[hand].isUsed = false
        } else {
            remove(at: hand)
        }
    }

    private func remove(at index: Int) {
        byteCount -= Self.entryBytes + entries.keys[index].count + (entries.values[index].row?.value.count ?? 0)
        entries.remove(at: index)
    }
}
