package import DecreePaxos

/// Backoff for reopening a replica whose table keeps failing. Each reopening may read the whole table, or fetch a snapshot.
package struct ReopeningBackoff {
    /// How many reopenings have no delay. Someone in the `sqlite3` shell may change a table a few times in a row.
    private static let immediateRetryCount = 3
    private static let firstDelay = TimeSpan.milliseconds(250)
    private static let doublingsMax = 7
    /// The count resets after this long without a failure.
    private static let resetInterval = TimeSpan.milliseconds(60_000)

    private var count = 0
    private var lastReopenedAt = Instant.zero
    private var slotBeforeOversizedBatch: Slot?

    package init() {}

    /// Returns whether to reopen the replica for a batch that does not fit on the disk. `slot` is the last slot in the table's file. If the
    /// file has not advanced since the last such reopening, smaller batches did not help, and the replica waits for free space instead.
    package mutating func claimReopening(forBatchAfter slot: Slot) -> Bool {
        exchange(&slotBeforeOversizedBatch, with: slot) != slot
    }

    mutating func nextDelay(at now: Instant) -> TimeSpan {
        if now - lastReopenedAt > Self.resetInterval { count = 0 }
        let delay: TimeSpan =
            count < Self.immediateRetryCount ? .zero : Self.firstDelay * (1 << min(count - Self.immediateRetryCount, Self.doublingsMax))
        count += 1
        lastReopenedAt = now + delay
        return delay
    }
}
