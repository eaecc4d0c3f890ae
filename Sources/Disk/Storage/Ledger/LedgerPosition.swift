import DecreePaxos

/// The counters of a ledger's progress. None ever decreases, so a ledger that is behind an earlier position has lost commits.
struct LedgerPosition: Hashable, Sendable {
    var bootCount: UInt64
    var promise: Ballot
    var chosenUpTo: Slot
    /// The highest slot that was accepted or chosen.
    var lastSlot: Slot
    var tableGeneration: UInt64

    /// Describes how this position lags behind `other`, or returns nil if it does not. The caller appends where `other` was found.
    func lagDescription(comparedTo other: LedgerPosition) -> String? {
        if lastSlot < other.lastSlot { return "its log ends at slot \(lastSlot), and at slot \(other.lastSlot)" }
        if chosenUpTo < other.chosenUpTo { return "its log is chosen up to slot \(chosenUpTo), and up to slot \(other.chosenUpTo)" }
        if promise < other.promise { return "its promise is \(promise), and \(other.promise)" }
        if bootCount < other.bootCount { return "it counts \(bootCount) starts, and \(other.bootCount)" }
        if tableGeneration < other.tableGeneration { return "it names table \(tableGeneration), and table \(other.tableGeneration)" }
        return nil
    }
}

extension LedgerPosition {
    /// Takes the position from the acceptor's state. `newestSlot` is the highest slot that is known to have a row in the log.
    init(bootCount: UInt64, _ acceptor: AcceptorRow, newestSlot: Slot) {
        self.init(
            bootCount: bootCount, promise: acceptor.promise, chosenUpTo: acceptor.chosenUpTo,
            lastSlot: max(newestSlot, acceptor.chosenUpTo, acceptor.compactedUpTo), tableGeneration: acceptor.tableGeneration)
    }
}
