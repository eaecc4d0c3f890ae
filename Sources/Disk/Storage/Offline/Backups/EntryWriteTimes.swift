package import DecreePaxos

/// Tells when each entry in a continuous backup's log was written, for a point-in-time restore. Normally that is the entry's stamp, the
/// leader's wall clock. But a leader whose clock is ahead writes stamps in the future, and so do its successors, since stamps never
/// decrease. The backup records a corrected time for such entries when it fetches them.
package struct EntryWriteTimes {
    /// A corrected write time for a range of log entries whose timestamps lay in the future when the backup fetched them. None of these
    /// entries was acknowledged before the corrected time.
    package struct FutureStampCorrection {
        package let correctedSlots: ClosedRange<Slot>
        package let correctedUnixMilliseconds: UInt64

        package init(correctedSlots: ClosedRange<Slot>, correctedUnixMilliseconds: UInt64) {
            self.correctedSlots = correctedSlots
            self.correctedUnixMilliseconds = correctedUnixMilliseconds
        }
    }

    /// How far a stamp may be ahead of the nodes' clocks and still be trusted as its entry's time.
    package static let clockSkewMillisecondsMax: UInt64 = 1_000

    /// The replacement times for entries with stamps in the future, ascending by slot.
    private let stampCorrections: [FutureStampCorrection]
    /// Element `i` is the smallest corrected time in `stampCorrections[i...]`.
    private let correctedTimeSuffixMinima: [UInt64]
    /// Whether the last entry's timestamp was still ahead of the nodes' clocks when the backup last polled the cluster. Only then are write
    /// times capped by `latestPossibleWriteTime(of:)`. If not, the timestamps may be right, and the clocks only slow for a while.
    package var isLastStampAheadOfNodeClocks: Bool = false

    init(stampCorrections: [FutureStampCorrection]) {
        self.stampCorrections = stampCorrections
        correctedTimeSuffixMinima = stampCorrections.reversed().reduce(into: []) {
            $0.append(min($1.correctedUnixMilliseconds, $0.last ?? .max))
        }.reversed()
    }

    package func stampCorrection(of slot: Slot) -> FutureStampCorrection? {
        stampCorrections.prefix(stampCorrectionCount(startingAtOrBefore: slot)).last.flatMap { $0.correctedSlots.contains(slot) ? $0 : nil }
    }

    /// The number of stamp corrections whose slot range begins at or before `slot`.
    private func stampCorrectionCount(startingAtOrBefore slot: Slot) -> Int {
        var low = 0
        var high = stampCorrections.count
        while low < high {
            let middle = (low + high) / 2
            if stampCorrections[middle].correctedSlots.lowerBound <= slot { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Returns an upper bound for the entry's write time: the earliest corrected time of any later entry. Returns nil unless the entry's
    /// own time exceeds that bound by more than the tolerated clock skew. The bound assumes that the nodes' clocks were set back between
    /// the two entries, and have been right since.
    package func latestPossibleWriteTime(of row: SlottedEntry) -> UInt64? {
        let time = stampCorrection(of: row.slot)?.correctedUnixMilliseconds ?? row.entry.stamp.rawValue
        guard let later = correctedTimeSuffixMinima.dropFirst(stampCorrectionCount(startingAtOrBefore: row.slot)).first else {
            return nil
        }
        return time > later && time - later > Self.clockSkewMillisecondsMax ? later : nil
    }

    /// Returns the best estimate of when the entry was written, in milliseconds since 1970.
    package func estimatedUnixMilliseconds(of row: SlottedEntry) -> UInt64 {
        (isLastStampAheadOfNodeClocks ? latestPossibleWriteTime(of: row) : nil) ?? stampCorrection(of: row.slot)?.correctedUnixMilliseconds
            ?? row.entry.stamp.rawValue
    }
}
