package import DecreePaxos

/// When the entries of a followed log were written. That is their stamp, unless the follower has seen it lie in the future. Stamps never go
/// back, so one leader whose clock was ahead spoils those of all its successors.
package struct EntryTimes {
    /// None of these entries was acknowledged before `time`.
    package struct Correction {
        package let slots: ClosedRange<Slot>
        package let time: UInt64

        package init(slots: ClosedRange<Slot>, time: UInt64) {
            self.slots = slots
            self.time = time
        }
    }

    /// A stamp that is further ahead of the nodes' clocks says nothing of its entry.
    package static let skewMillisecondsMax: UInt64 = 1_000

    /// Ascending.
    private let corrections: [Correction]
    /// For each correction, the earliest time of it and all later ones.
    private let earliestTimes: [UInt64]
    /// The last stamp was still ahead of the clocks in the follower's last round. Otherwise they may have been behind for a while, and not ahead.
    package var endsAhead: Bool = false

    init(corrections: [Correction]) {
        self.corrections = corrections
        earliestTimes = corrections.reversed().reduce(into: []) { $0.append(min($1.time, $0.last ?? .max)) }.reversed()
    }

    package func correction(of slot: Slot) -> Correction? {
        corrections.prefix(count(upTo: slot)).last.flatMap { $0.slots.contains(slot) ? $0 : nil }
    }

    /// The number of corrections that begin at this slot or before it.
    private func count(upTo slot: Slot) -> Int {
        var low: Int = 0
        var high: Int = corrections.count
        while low < high {
            let middle: Int = (low + high) / 2
            if corrections[middle].slots.lowerBound <= slot { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Nil unless the nodes' clocks have gone back since the entry was fetched. If they are right since, it was written before the result.
    package func upperBound(of row: SlottedEntry) -> UInt64? {
        let time: UInt64 = correction(of: row.slot)?.time ?? row.entry.stamp.rawValue
        guard let later = earliestTimes.dropFirst(count(upTo: row.slot)).first else { return nil }
        return time > later && time - later > Self.skewMillisecondsMax ? later : nil
    }

    /// In milliseconds since 1970.
    package func of(_ row: SlottedEntry) -> UInt64 {
        (endsAhead ? upperBound(of: row) : nil) ?? correction(of: row.slot)?.time ?? row.entry.stamp.rawValue
    }
}
