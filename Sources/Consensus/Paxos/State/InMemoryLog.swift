import DecreeInvariants
import DequeModule

/// The part of the log that is held in memory: every entry not yet applied, and a bounded tail of applied ones.
struct InMemoryLog: Hashable, Sendable {
    /// The first slot in memory. Earlier ones are on disk only.
    private(set) var start: Slot
    private var slots: Deque<Entry?> = []
    private(set) var byteCount = 0
    /// The total size of the large entries in memory (see `Settings.largeEntryBytesMin`).
    private(set) var largeEntryByteCount: Int = 0
    /// The slots that hold a configuration or settings, ascending.
    private(set) var reconfigurationSlots: [Slot] = []

    init(start: Slot) { self.start = start }

    /// The last slot in memory. `start - 1` if the log is empty.
    var last: Slot { start.advanced(by: slots.count - 1) }

    var count: Int { slots.count }

    subscript(slot: Slot) -> Entry? {
        guard slot >= start, slot <= last else { return nil }
        return slots[start.distance(to: slot)]
    }

    func chosenEntry(at slot: Slot) -> Entry {
        guard let entry = self[slot] else { violated("slot \(slot) is chosen and not applied, so it is in memory") }
        return entry
    }

    /// All entries from `first` on. There may be gaps between them.
    func rows(from first: Slot) -> [SlottedEntry] {
        stride(from: first, through: last, by: 1).compactMap { slot in self[slot].map { SlottedEntry(slot: slot, entry: $0) } }
    }

    mutating func store(_ entry: Entry, at slot: Slot) {
        invariant(slot >= start, "a dropped entry is not stored again")
        while last < slot { slots.append(nil) }
        let index = start.distance(to: slot)
        adjustByteCounts(slots[index], times: -1)
        adjustByteCounts(entry, times: 1)
        slots[index] = entry
        if !reconfigurationSlots.isEmpty { reconfigurationSlots.removeAll { $0 == slot } }
        switch entry.content {
        case .configuration, .settings:
            reconfigurationSlots.insert(slot, at: reconfigurationSlots.firstIndex { $0 > slot } ?? reconfigurationSlots.count)
        case .noOperation, .command: break
        }
    }

    mutating func dropFirst() {
        adjustByteCounts(slots.removeFirst(), times: -1)
        if reconfigurationSlots.first == start { reconfigurationSlots.removeFirst() }
        start = start.next
    }

    mutating func drop(before slot: Slot) {
        while start < slot, !slots.isEmpty { dropFirst() }
        start = max(start, slot)
    }

    /// Returns consecutive entries from `from` to `through`. It stops early at a gap, or at `byteLimit`, which the first entry may exceed.
    func entries(from: Slot, through: Slot, byteLimit: Int) -> [Entry] {
        var entries: [Entry] = []
        var bytes = 0
        var slot = from
        while slot <= through, let entry = self[slot] {
            bytes += entry.byteCount
            if !entries.isEmpty, bytes > byteLimit { break }
            entries.append(entry)
            slot = slot.next
        }
        return entries
    }

    private mutating func adjustByteCounts(_ entry: Entry?, times factor: Int) {
        let bytes = entry?.byteCount ?? 0
        byteCount += factor * bytes
        if bytes >= Settings.largeEntryBytesMin { largeEntryByteCount += factor * bytes }
    }
}
