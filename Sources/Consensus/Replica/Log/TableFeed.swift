import DecreeInvariants
package import DecreePaxos

/// Buffers chosen entries, so that a follower's table gets them in batches: each call of the table wakes its thread.
package struct TableFeed {
    private var entries: [SlottedEntry] = []
    private var oldestAddedAt = Instant.zero
    /// The table has been given all slots up to here.
    private(set) var handedUpTo: Slot

    static let entriesMax = 64
    static let delayMax = TimeSpan.milliseconds(10)

    package init(handedUpTo: Slot = .none) { self.handedUpTo = handedUpTo }

    package mutating func add(_ more: [SlottedEntry], at now: Instant) {
        invariant(more.first.map { $0.slot > entries.last?.slot ?? handedUpTo } ?? true, "a table gets each slot once, and in order")
        if entries.isEmpty { oldestAddedAt = now }
        entries += more
    }

    var isEmpty: Bool { entries.isEmpty }

    /// Whether the buffer is full or old enough to go to the table. No timer is set for this: it is checked at the next message or tick.
    package func isDue(at now: Instant) -> Bool {
        entries.count >= Self.entriesMax || !entries.isEmpty && now - oldestAddedAt >= Self.delayMax
    }

    package mutating func takeEntries() -> [SlottedEntry] {
        // An installed snapshot may already be ahead of these entries. `givenToTableUpTo` then keeps its higher value, and the table skips
        // them.
        if let last = entries.last { advance(to: last.slot) }
        defer { entries = [] }
        return entries
    }

    mutating func advance(to slot: Slot) { handedUpTo = max(handedUpTo, slot) }
}
