package import DecreePaxos

/// Builds the rate-limited log messages that tell an operator how to restore the keys after a `FLUSHALL` or `FLUSHDB`. Only the first few
/// flushes of a period get one: accidents are rare, but an application's tests flush thousands of times.
package struct FlushNoticeLimiter {
    private static let noticesPerPeriodMax = 3
    private static let rateLimitPeriodMinutes: UInt64 = 10

    private var periodStartMilliseconds: UInt64?
    private var flushesInPeriod = 0

    package init() {}

    /// Counts a `FLUSHALL` or `FLUSHDB`, and returns the message to log, or nil if this period's limit is reached.
    ///
    /// The message urges speed, since a node's own directory can't be restored to the slot once its log is compacted beyond its snapshots.
    package mutating func record(in shard: String, at slot: Slot, unixMilliseconds now: UInt64) -> String? {
        // Begin a new period if the last one is over, or if the clock was set back.
        if periodStartMilliseconds.map({ now < $0 || now - $0 >= Self.rateLimitPeriodMinutes * 60_000 }) ?? true {
            periodStartMilliseconds = now
            flushesInPeriod = 0
        }
        flushesInPeriod += 1
        guard flushesInPeriod <= Self.noticesPerPeriodMax else { return nil }
        let start = "FLUSHALL or FLUSHDB at slot \(slot)"
        let point = "--before \(shard):\(slot)"
        guard flushesInPeriod == 1 else {
            let pause = "; further ones get no line for up to \(Self.rateLimitPeriodMinutes) minutes, but decree history shows them"
            return "\(start): decree restore takes \(point)" + (flushesInPeriod == Self.noticesPerPeriodMax ? pause : "")
        }
        return "\(start): if decree backup --follow has covered it, decree restore --from ITS-DIRECTORY \(point) --out NEW-DIRECTORY "
            + "has the keys; otherwise stop one node at once, before it compacts its log, and try its directory as --from. "
            + "Failing that, they may be only in earlier backups"
    }
}
