package import DecreePaxos
import DequeModule

/// Decides how much of its log a replica deletes: all that its table holds durably, except for a tail from which peers can catch up without
/// a snapshot.
package struct CompactionPolicy {
    /// How many slots below the chosen index are kept for any replica that may fall behind. An entry with several commands counts once for
    /// each.
    private let tailSlots: Int
    /// The number of commands minus the number of entries that have been recorded. It grows with each entry that has several commands.
    private var extraCommandCount: UInt64 = 0
    /// Recent slots whose batches had shared entries. `position` is the slot counted in commands: its number plus `extraCommandCount` at
    /// that time.
    private var commandPositions: Deque<(slot: Slot, position: UInt64)> = []
    /// A slot that is followed by at least `tailSlots` commands. The tail need not reach back any further.
    private var slotBeforeFullTail = Slot.none

    package init(tailSlots: Int) { self.tailSlots = tailSlots }

    package mutating func record(_ entries: [SlottedEntry]) {
        guard let last = entries.last?.slot, last > commandPositions.last?.slot ?? .none else { return }
        let extra = UInt64(entries.commandCount - entries.count)
        extraCommandCount += extra
        let position = last.rawValue + extraCommandCount
        if extra > 0 { commandPositions.append((last, position)) }
        while let first = commandPositions.first, position - first.position >= tailSlots {
            slotBeforeFullTail = commandPositions.removeFirst().slot
        }
    }

    /// Returns the last slot that may be deleted. `needed` holds the first slots that known peers will soon want from this log: rows from
    /// there on stay until storage finds the log too large. On a full disk, these peers get at most the tail, and no tail is kept for
    /// others.
    package func lastDeletableSlot(durable: Slot, chosen: Slot, needed: [Slot], hasFreeSpace: Bool = true) -> Slot {
        let beforeTail = max(chosen.earlier(by: tailSlots), min(slotBeforeFullTail, chosen))
        let wanted = needed.min().map { hasFreeSpace ? $0.previousSlot : max($0.previousSlot, beforeTail) } ?? chosen
        return min(durable, hasFreeSpace ? beforeTail : chosen, wanted)
    }
}

extension Slot {
    /// The slot `count` slots before this one, or `Slot.none` if there are not that many.
    fileprivate func earlier(by count: Int) -> Slot { Slot(rawValue - min(rawValue, UInt64(max(0, count)))) }

    fileprivate var previousSlot: Slot { earlier(by: 1) }
}
