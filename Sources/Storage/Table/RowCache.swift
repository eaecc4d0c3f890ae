/// The current rows of the keys that were used lately. Each change of a row also goes here, so what it says needs no other look-up.
///
/// Where room is needed, a hand goes round the keys, and drops those that nobody has used since it last came by (the clock algorithm).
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

    /// Nil if the key is not known here, and `.some(nil)` if it is known not to exist.
    func row(of key: HashedKey) -> HeldRow?? {
        guard let place = entries.place(of: key) else { return nil }
        entries.values[place].isUsed = true
        return .some(entries.values[place].row)
    }

    func put(_ row: HeldRow?, at key: HashedKey) {
        byteCount += row?.value.count ?? 0
        if let place = entries.place(of: key) {
            byteCount -= entries.values[place].row?.value.count ?? 0
            entries.values[place].row = row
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

    func removeAll() { (entries, byteCount) = (KeyMap(), 0) }

    private func moveHand() {
        hand = (hand + 1) % entries.keys.count
        if entries.values[hand].isUsed {
            entries.values[hand].isUsed = false
        } else {
            byteCount -= Self.entryBytes + entries.keys[hand].count + (entries.values[hand].row?.value.count ?? 0)
            entries.remove(at: hand)
        }
    }
}
