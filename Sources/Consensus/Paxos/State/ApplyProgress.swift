import DecreeInvariants

struct ApplyProgress: Hashable, Sendable {
    /// The last slot that was handed to the table. Never below `appliedUpTo`.
    private(set) var queuedForApplyUpTo: Slot
    private(set) var appliedUpTo: Slot
    /// Since when the table has had entries to apply without reporting progress. Nil while it has none.
    private(set) var busySince: Instant?
    /// The slot up to which the table has to replay the log after a start, because its file was behind.
    private let replayEndSlot: Slot

    init(appliedUpTo: Slot, rollingForwardTo end: Slot) {
        self.appliedUpTo = min(appliedUpTo, end)
        queuedForApplyUpTo = end
        replayEndSlot = end
    }

    var hasReplayedLog: Bool { appliedUpTo >= replayEndSlot }

    mutating func giveToTable(upTo limit: Slot, from log: InMemoryLog, at now: Instant, _ output: inout Output) {
        while queuedForApplyUpTo < limit {
            queuedForApplyUpTo = queuedForApplyUpTo.next
            output.apply.append(SlottedEntry(slot: queuedForApplyUpTo, entry: log.chosenEntry(at: queuedForApplyUpTo)))
            busySince = busySince ?? now
        }
    }

    /// Records that the table has reached `slot`, by applying entries or by a snapshot.
    mutating func advance(to slot: Slot, at now: Instant) {
        invariant(slot >= appliedUpTo, "a table never moves back")
        appliedUpTo = slot
        queuedForApplyUpTo = max(queuedForApplyUpTo, slot)
        busySince = appliedUpTo < queuedForApplyUpTo ? now : nil
    }
}
