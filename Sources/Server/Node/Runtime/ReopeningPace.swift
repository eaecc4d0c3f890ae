package import DecreePaxos

/// Delays the openings of a replica whose table fails again and again. Each may read the whole table, or fetch a snapshot.
package struct ReopeningPace {
    /// A person in the `sqlite3` shell may change a table a few times in a row.
    private static let undelayedCount = 3
    private static let firstDelay = TimeSpan.milliseconds(250)
    private static let doublingsMax = 7
    /// After so long without a failure the count starts over.
    private static let memory = TimeSpan.milliseconds(60_000)

    private var count = 0
    private var lastAt = Instant.zero
    private var slotBeforeOversizedBatch: Slot?

    package init() {}

    /// Returns whether to reopen the replica for a batch that does not fit on the disk. `slot` is that of the table's file. If the file has
    /// not advanced since the last such reopening, smaller batches have not helped, and the replica waits for free space instead.
    package mutating func claimReopening(forBatchAfter slot: Slot) -> Bool {
        exchange(&slotBeforeOversizedBatch, with: slot) != slot
    }

    mutating func nextDelay(at now: Instant) -> TimeSpan {
        if now - lastAt > Self.memory { count = 0 }
        let delay: TimeSpan =
            count < Self.undelayedCount ? .zero : Self.firstDelay * (1 << min(count - Self.undelayedCount, Self.doublingsMax))
        count += 1
        lastAt = now + delay
        return delay
    }
}
