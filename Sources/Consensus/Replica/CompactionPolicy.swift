package import DecreePaxos

/// Decides how much of its log a replica forgets: what its table holds durably, except for a tail from which others catch up cheaply.
package struct CompactionPolicy: Hashable {
    /// Slots below the chosen index that are kept for any replica that may fall behind.
    package let tailSlots: Int

    package init(tailSlots: Int) { self.tailSlots = tailSlots }

    /// The last slot that may be forgotten. `needed` holds the first slots that known peers will soon want from this log: rows from there
    /// on stay until storage finds the log too large. Without room on the disk, only the tail is kept for these peers, and nothing for
    /// others.
    package func upTo(durable: Slot, chosen: Slot, needed: [Slot], hasRoom: Bool = true) -> Slot {
        let wanted = needed.min().map { hasRoom ? $0.before : max($0.before, chosen.earlier(by: tailSlots)) } ?? chosen
        return min(durable, chosen.earlier(by: hasRoom ? tailSlots : 0), wanted)
    }
}

extension Slot {
    /// Stops at `Slot.none`.
    fileprivate func earlier(by count: Int) -> Slot { Slot(rawValue - min(rawValue, UInt64(max(0, count)))) }

    fileprivate var before: Slot { earlier(by: 1) }
}
