import DecreeInvariants
package import DecreePaxos

/// Buffers chosen entries, so that a follower's table gets them in batches: each call of the table wakes its thread.
package struct ChosenEntryBuffer {
    private var entries: [SlottedEntry] = []
    private var oldestEntryAddedAt = Instant.zero
    private(set) var givenToTableUpTo: Slot

    static let bufferedEntriesMax = 64
    static let bufferingTimeMax = TimeSpan.milliseconds(10)

    package init(givenToTableUpTo: Slot = .none) { self.givenToTableUpTo = givenToTableUpTo }

    package mutating func add(_ more: [SlottedEntry], at now: Instant) {
        invariant(more.first.map { $0.slot > entries.last?.slot ?? givenToTableUpTo } ?? true, "a table gets each slot once, and in order")
        if entries.isEmpty { oldestEntryAddedAt = now }
        entries += more
    }

    var isEmpty: Bool { entries.isEmpty }

    /// Whether the buffered entries are numerous or old enough to pass to the table. No timer is set: each message or tick checks this.
    package func isFlushDue(at now: Instant) -> Bool {
        entries.count >= Self.bufferedEntriesMax || !entries.isEmpty && now - oldestEntryAddedAt >= Self.bufferingTimeMax
    }

    package mutating func takeEntries() -> [SlottedEntry] {
        // An installed snapshot may be ahead of these entries. `givenToTableUpTo` then keeps its higher value, and the table skips them.
        if let last = entries.last { markGivenToTable(upTo: last.slot) }
        defer { entries = [] }
        return entries
    }

    mutating func markGivenToTable(upTo slot: Slot) { givenToTableUpTo = max(givenToTableUpTo, slot) }
}
