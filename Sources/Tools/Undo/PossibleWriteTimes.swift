import DecreePaxos
import DecreeStorage

/// Computes when the entries of one log may have been written, in milliseconds since 1970. That is an entry's stamp, unless a leader's
/// clock was ahead: stamps never decrease, so they then stand still until the other clocks catch up.
struct PossibleWriteTimes {
    private let writeTimes: [EntryWriteTimes]
    private let now: UInt64
    private var earliest: UInt64 = 0

    init(in log: ShardLog, now: UInt64) throws {
        writeTimes = try log.parts.map { try $0.log.entryWriteTimes() }
        self.now = now
    }

    /// The possible times of `row`. Pass the entries in slot order.
    mutating func next(_ row: SlottedEntry) -> ClosedRange<UInt64> {
        let stamp = row.entry.stamp.rawValue
        if let correction = writeTimes.lazy.compactMap({ $0.stampCorrection(of: row.slot) }).first {
            earliest = correction.correctedUnixMilliseconds
        } else if stamp <= now + EntryWriteTimes.clockSkewMillisecondsMax {
            earliest = stamp
        }
        return min(earliest, stamp)...stamp
    }
}
