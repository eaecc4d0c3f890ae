package import Paxos

/// When the entries of a followed log were written. That is their stamp, unless the follower has seen it lie in the future. Stamps never go
/// back, so one leader whose clock was ahead spoils those of all its successors.
package struct EntryTimes {
    /// None of these entries was acknowledged before `time`.
    package struct Correction {
        package let slots: ClosedRange<Slot>
        package let time: UInt64

        package init(slots: ClosedRange<Slot>, time: UInt64) { (self.slots, self.time) = (slots, time) }
    }

    /// Ascending.
    let corrections: [Correction]

    package func correction(of slot: Slot) -> Correction? {
        var (low, high): (Int, Int) = (0, corrections.count)
        while low < high {
            let middle: Int = (low + high) / 2
            if corrections[middle].slots.lowerBound <= slot { low = middle + 1 } else { high = middle }
        }
        return low > 0 && corrections[low - 1].slots.contains(slot) ? corrections[low - 1] : nil
    }

    /// In milliseconds since 1970.
    package func of(_ row: SlottedEntry) -> UInt64 { correction(of: row.slot)?.time ?? row.entry.stamp.rawValue }
}
