package import DecreePaxos
import DequeModule

/// Decides how much of its log a replica deletes: all that its table holds durably, except for a tail from which peers can catch up without
/// a snapshot.
package struct CompactionPolicy {
    /// How many slots below the chosen index are kept for any replica that may fall behind. An entry with n commands counts as n slots.
    private let slotsKeptForCatchUp: Int
    /// The number of commands written to the log, minus the number of entries. Several commands can share one entry.
    private var extraCommandCount: UInt64 = 0
    /// Lets the policy measure the log in commands instead of slots. There is one element for each recent write in which an entry held
    /// several commands: `slot` is the write's last slot, and `position` the total number of commands up to there.
    private var cumulativeCommandCounts: Deque<(slot: Slot, position: UInt64)> = []
    /// A slot that is followed by at least `slotsKeptForCatchUp` commands. So the log up to here need not be kept for lagging replicas.
    private var lastSlotNotKeptForCatchUp = Slot.none

    package init(slotsKeptForCatchUp: Int) { self.slotsKeptForCatchUp = slotsKeptForCatchUp }

    package mutating func recordWrittenEntries(_ entries: [SlottedEntry]) {
        guard let last = entries.last?.slot, last > cumulativeCommandCounts.last?.slot ?? .none else { return }
        let extra = UInt64(entries.commandCount - entries.count)
        extraCommandCount += extra
        let position = last.rawValue + extraCommandCount
        if extra > 0 { cumulativeCommandCounts.append((last, position)) }
        while let first = cumulativeCommandCounts.first, position - first.position >= slotsKeptForCatchUp {
            lastSlotNotKeptForCatchUp = cumulativeCommandCounts.removeFirst().slot
        }
    }

    /// Returns the last slot that may be deleted. Normally the log keeps its newest slots (the tail), and also everything from the lowest
    /// slot in `needed` on, which lagging peers will soon ask for. On a full disk, it keeps only the slots that are both needed and in the
    /// tail. Storage may drop more if the log exceeds its size limit.
    package func lastDeletableSlot(durable: Slot, chosen: Slot, needed: [Slot], hasFreeSpace: Bool = true) -> Slot {
        let beforeTail = max(chosen.earlier(by: slotsKeptForCatchUp), min(lastSlotNotKeptForCatchUp, chosen))
        let wanted = needed.min().map { hasFreeSpace ? $0.previousSlot : max($0.previousSlot, beforeTail) } ?? chosen
        return min(durable, hasFreeSpace ? beforeTail : chosen, wanted)
    }
}

extension Slot {
    /// The slot `count` slots before this one, or `Slot.none` if there are not that many.
    fileprivate func earlier(by count: Int) -> Slot { Slot(rawValue - min(rawValue, UInt64(max(0, count)))) }

    fileprivate var previousSlot: Slot { earlier(by: 1) }
}
