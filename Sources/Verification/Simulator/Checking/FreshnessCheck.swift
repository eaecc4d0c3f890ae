import DecreePaxos

/// Checks the staleness that a replica claims for its table. A local read shows a wrong claim only near the bound.
struct FreshnessCheck {
    /// When any replica has first applied each slot.
    private var shownAt: [Slot: Instant] = [:]

    mutating func shows(_ slots: ClosedRange<Slot>, at now: Instant) {
        for slot in stride(from: slots.lowerBound, through: slots.upperBound, by: 1) { shownAt[slot] = now }
    }

    /// The clock that has measured `staleness` has kept its bound.
    func problem(at node: NodeID, appliedUpTo: Slot, staleness: TimeSpan, now: Instant) -> String? {
        guard let moment = shownAt[appliedUpTo.next], now - moment > staleness + staleness / 50 else { return nil }
        return
            "staleness: \(node) claims \(staleness.milliseconds) ms, and has lacked slot \(appliedUpTo.next) for \((now - moment).milliseconds)"
    }
}
