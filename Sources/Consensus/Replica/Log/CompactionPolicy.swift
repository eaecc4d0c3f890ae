package import DecreePaxos
import DequeModule

/// Decides how much of its log a replica forgets: what its table holds durably, except for a tail from which others catch up cheaply.
package struct CompactionPolicy {
    /// So many slots below the chosen index are kept for any replica that may fall behind. A shared entry counts once for each command.
    private let tailSlots: Int
    /// How many more commands than entries the log has got since the start.
    private var extraCount: UInt64 = 0
    /// Recent slots, each with its number plus `extraCount` at its time.
    private var marks: Deque<(slot: Slot, position: UInt64)> = []
    /// A whole tail of commands follows this slot.
    private var tailFloor = Slot.none

    package init(tailSlots: Int) { self.tailSlots = tailSlots }

    package mutating func record(_ entries: [SlottedEntry]) {
        guard let last = entries.last?.slot, last > marks.last?.slot ?? .none else { return }
        let extra = UInt64(entries.commandCount - entries.count)
        extraCount += extra
        let position = last.rawValue + extraCount
        if extra > 0 { marks.append((last, position)) }
        while let first = marks.first, position - first.position >= tailSlots { tailFloor = marks.removeFirst().slot }
    }

    /// The last slot that may be forgotten. `needed` holds the first slots that known peers will soon want from this log: rows from there
    /// on stay until storage finds the log too large. Without room on the disk, only the tail is kept for these peers, and nothing for
    /// others.
    package func upTo(durable: Slot, chosen: Slot, needed: [Slot], hasFreeSpace: Bool = true) -> Slot {
        let beforeTail = max(chosen.earlier(by: tailSlots), min(tailFloor, chosen))
        let wanted = needed.min().map { hasFreeSpace ? $0.before : max($0.before, beforeTail) } ?? chosen
        return min(durable, hasFreeSpace ? beforeTail : chosen, wanted)
    }
}

extension Slot {
    /// Stops at `Slot.none`.
    fileprivate func earlier(by count: Int) -> Slot { Slot(rawValue - min(rawValue, UInt64(max(0, count)))) }

    fileprivate var before: Slot { earlier(by: 1) }
}
