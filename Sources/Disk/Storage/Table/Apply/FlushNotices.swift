package import DecreePaxos

/// Words the log lines that tell an operator how to get the keys of a `FLUSHALL` or `FLUSHDB` back. An accident is rare, but an
/// application's tests flush thousands of times, so only the first few flushes of a period get a line.
package struct FlushNotices {
    private static let linesPerPeriod = 3
    private static let periodMinutes: UInt64 = 10

    private var periodStartMilliseconds: UInt64?
    private var flushesInPeriod = 0

    package init() {}

    /// Counts a flush, and returns its line. Nil if the period has had its lines.
    ///
    /// The line urges speed, since a node's own directory can't be restored to the slot once its log is compacted beyond its snapshots.
    package mutating func record(in shard: String, at slot: Slot, unixMilliseconds now: UInt64) -> String? {
        // A clock that was set back begins a period too.
        if periodStartMilliseconds.map({ now < $0 || now - $0 >= Self.periodMinutes * 60_000 }) ?? true {
            periodStartMilliseconds = now
            flushesInPeriod = 0
        }
        flushesInPeriod += 1
        guard flushesInPeriod <= Self.linesPerPeriod else { return nil }
        let start = "FLUSHALL or FLUSHDB at slot \(slot)"
        let point = "--before \(shard):\(slot)"
        guard flushesInPeriod == 1 else {
            let pause = "; further ones get no line for up to \(Self.periodMinutes) minutes, but decree history shows them"
            return "\(start): decree restore takes \(point)" + (flushesInPeriod == Self.linesPerPeriod ? pause : "")
        }
        return "\(start): if decree backup --follow has covered it, decree restore --from ITS-DIRECTORY \(point) --out NEW-DIRECTORY "
            + "has the keys; otherwise stop one node at once, before it compacts its log, and try its directory as --from. "
            + "Failing that, they may be only in earlier backups"
    }
}
