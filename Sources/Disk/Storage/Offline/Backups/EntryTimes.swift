package import DecreePaxos

/// Tells when each entry in a continuous backup's log was written, for a point-in-time restore. That is the entry's stamp, unless the stamp
/// lay in the future when the backup follower fetched it. Stamps never decrease, so one leader whose clock was ahead also spoils the stamps
/// of its successors.
package struct EntryTimes {
    /// A time that replaces the stamps of the entries in `slots`, which lay in the future. None of them was acknowledged before `time`.
    package struct Correction {
        package let slots: ClosedRange<Slot>
        package let time: UInt64

        package init(slots: ClosedRange<Slot>, time: UInt64) {
            self.slots = slots
            self.time = time
        }
    }

    /// How far a stamp may be ahead of the nodes' clocks and still be trusted as its entry's time.
    package static let skewMillisecondsMax: UInt64 = 1_000

    /// The corrections, ascending by slot.
    private let corrections: [Correction]
    /// For each correction, the earliest time of it and all later ones.
    private let earliestTimes: [UInt64]
    /// Whether the log's last stamp was still ahead of the clocks when the backup follower last polled. Only then does `time(of:)` use
    /// `upperBound(of:)`. Otherwise the clocks may just have been behind for a while, and the stamps right.
    package var isLastStampInFuture: Bool = false

    init(corrections: [Correction]) {
        self.corrections = corrections
        earliestTimes = corrections.reversed().reduce(into: []) { $0.append(min($1.time, $0.last ?? .max)) }.reversed()
    }

    package func correction(of slot: Slot) -> Correction? {
        corrections.prefix(correctionCount(upTo: slot)).last.flatMap { $0.slots.contains(slot) ? $0 : nil }
    }

    /// The number of corrections that begin at this slot or before it.
    private func correctionCount(upTo slot: Slot) -> Int {
        var low: Int = 0
        var high: Int = corrections.count
        while low < high {
            let middle: Int = (low + high) / 2
            if corrections[middle].slots.lowerBound <= slot { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Returns the latest time at which the entry can have been written, given that the nodes' clocks were set back after it was fetched
    /// and have been right since. Returns nil if they were not set back.
    package func upperBound(of row: SlottedEntry) -> UInt64? {
        let time: UInt64 = correction(of: row.slot)?.time ?? row.entry.stamp.rawValue
        guard let later = earliestTimes.dropFirst(correctionCount(upTo: row.slot)).first else { return nil }
        return time > later && time - later > Self.skewMillisecondsMax ? later : nil
    }

    /// Returns the best estimate of when the entry was written, in milliseconds since 1970.
    package func time(of row: SlottedEntry) -> UInt64 {
        (isLastStampInFuture ? upperBound(of: row) : nil) ?? correction(of: row.slot)?.time ?? row.entry.stamp.rawValue
    }
}
