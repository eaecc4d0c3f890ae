import DecreeInvariants

/// How far the table has applied the log.
struct ApplyProgress: Hashable, Sendable {
    /// The last slot that was handed to the table. Never below `appliedUpTo`.
    private(set) var handedUpTo: Slot
    private(set) var appliedUpTo: Slot
    /// Since when the table has had entries to apply without reporting progress. Nil while it has none.
    private(set) var busySince: Instant?
    /// After a start, the table first replays what its file lacked, up to this slot.
    private let rollsForwardTo: Slot

    init(appliedUpTo: Slot, rollingForwardTo end: Slot) {
        self.appliedUpTo = min(appliedUpTo, end)
        handedUpTo = end
        rollsForwardTo = end
    }

    var isRolledForward: Bool { appliedUpTo >= rollsForwardTo }

    mutating func giveToTable(upTo limit: Slot, from log: Log, at now: Instant, _ output: inout Output) {
        while handedUpTo < limit {
            handedUpTo = handedUpTo.next
            output.apply.append(SlottedEntry(slot: handedUpTo, entry: log.chosenEntry(at: handedUpTo)))
            busySince = busySince ?? now
        }
    }

    /// Records that the table has reached `slot`, by applying entries or by a snapshot.
    mutating func advance(to slot: Slot, at now: Instant) {
        invariant(slot >= appliedUpTo, "a table never moves back")
        appliedUpTo = slot
        handedUpTo = max(handedUpTo, slot)
        busySince = appliedUpTo < handedUpTo ? now : nil
    }
}
