import DecreePaxos

/// Checks the staleness that a replica claims for its table. Local reads alone would reveal a wrong claim only near the bound.
struct FreshnessCheck {
    /// When each slot was first applied by any replica.
    private var shownAt: [Slot: Instant] = [:]

    mutating func shows(_ slots: ClosedRange<Slot>, at now: Instant) {
        for slot in stride(from: slots.lowerBound, through: slots.upperBound, by: 1) { shownAt[slot] = now }
    }

    /// Checks a claim of `staleness`. The clock that measured it must have kept its drift bound.
    func problem(at node: NodeID, appliedUpTo: Slot, staleness: TimeSpan, now: Instant) -> String? {
        guard let moment = shownAt[appliedUpTo.next], now - moment > staleness + staleness / 50 else { return nil }
        return
            "staleness: \(node) claims \(staleness.milliseconds) ms, and has lacked slot \(appliedUpTo.next) for \((now - moment).milliseconds)"
    }
}
