package import DecreePaxos
import DequeModule

/// Decides how much of its log a replica deletes: all that its table holds durably, except for a tail from which peers can catch up without
/// a snapshot.
package struct CompactionPolicy {
    /// How many slots below the chosen index are kept for any replica that may fall behind. An entry with n commands counts as n slots.
    private let slotsKeptForCatchUp: Int
    /// How many more commands than entries have been written to the log. The two differ because several commands can share one entry.
    private var extraCommandCount: UInt64 = 0
    /// Lets the policy measure the log in commands, although one entry may hold many. For the last slot of each recent write with such
    /// entries, `position` is the number of commands in the log up to that slot.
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

    /// Returns the last slot that may be deleted. The log normally keeps its newest slots (the tail), and all slots from the lowest in
    /// `needed` on, which lagging peers will soon ask for. Storage still drops those if the log exceeds its size limit. On a full disk,
    /// only needed slots within the tail are kept.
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
