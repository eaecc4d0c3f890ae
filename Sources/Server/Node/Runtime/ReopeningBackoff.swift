package import DecreePaxos

/// Backoff for reopening a replica whose table keeps failing. Each reopening may read the whole table, or fetch a snapshot.
package struct ReopeningBackoff {
    /// How many times a replica is reopened without delay. An operator in the `sqlite3` shell may change a table a few times in a row.
    private static let immediateRetryCount = 3
    private static let firstDelay = TimeSpan.milliseconds(250)
    private static let delayDoublingsMax = 7
    /// The backoff starts over after this long without a failure.
    private static let resetInterval = TimeSpan.milliseconds(60_000)

    private var failureCount = 0
    private var lastReopenedAt = Instant.zero
    private var slotBeforeOversizedBatch: Slot?

    package init() {}

    /// Records that a batch of writes did not fit on the disk, and returns whether to reopen the replica with smaller batches. `slot` is
    /// the last slot in the table's file. Returns false if `slot` is the same as last time, since smaller batches did not help then.
    package mutating func tryReopening(forBatchAfter slot: Slot) -> Bool {
        exchange(&slotBeforeOversizedBatch, with: slot) != slot
    }

    mutating func nextDelay(at now: Instant) -> TimeSpan {
        if now - lastReopenedAt > Self.resetInterval { failureCount = 0 }
        let delay: TimeSpan =
            failureCount < Self.immediateRetryCount
            ? .zero : Self.firstDelay * (1 << min(failureCount - Self.immediateRetryCount, Self.delayDoublingsMax))
        failureCount += 1
        lastReopenedAt = now + delay
        return delay
    }
}
