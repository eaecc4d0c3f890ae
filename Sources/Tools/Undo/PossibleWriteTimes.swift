import DecreePaxos
import DecreeStorage

/// Computes when each entry of a log may have been written, in milliseconds since 1970. Normally that is the entry's timestamp. But
/// timestamps never decrease, so after a leader with a fast clock, they stand still until the real time catches up.
struct PossibleWriteTimes {
    private let writeTimes: [EntryWriteTimes]
    private let now: UInt64
    private var earliestWriteTime: UInt64 = 0

    init(in log: ShardLog, now: UInt64) throws {
        writeTimes = try log.parts.map { try $0.log.entryWriteTimes() }
        self.now = now
    }

    /// Returns the range of times in which `row` may have been written. Pass the entries in slot order.
    mutating func next(_ row: SlottedEntry) -> ClosedRange<UInt64> {
        let stamp = row.entry.stamp.rawValue
        if let correction = writeTimes.lazy.compactMap({ $0.stampCorrection(of: row.slot) }).first {
            earliestWriteTime = correction.correctedUnixMilliseconds
        } else if stamp <= now + EntryWriteTimes.clockSkewMillisecondsMax {
            earliestWriteTime = stamp
        }
        return min(earliestWriteTime, stamp)...stamp
    }
}
