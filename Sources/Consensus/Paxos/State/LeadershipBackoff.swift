/// What a replica has learned from its earlier terms as the leader. It outlives their ballots.
struct LeadershipBackoff: Hashable, Sendable {
    private var timeouts = BackoffFactor.timeouts
    private var handovers = BackoffFactor.handovers
    /// This replica begins no handover before this moment, unless its disk or its lack of a quorum demands one.
    private(set) var nextHandoverAt = Instant.zero

    func timeoutFactor(at now: Instant) -> Int64 { timeouts.value(at: now) }

    /// A timeout has cost this replica its leadership. It still runs, so it was slow and not dead.
    mutating func recordTimeout(at now: Instant, _ settings: Settings) {
        if settings.backsOff { timeouts.recordFailure(at: now) }
    }

    /// Each handover counts as a failure, since this replica needs another one only if that one has not lasted.
    mutating func recordHandover(at now: Instant, _ settings: Settings) {
        guard settings.backsOff else { return }
        handovers.recordFailure(at: now)
        nextHandoverAt = now + settings.handoverSteadiness * 2 * handovers.value(at: now)
    }

    /// Earlier handovers say nothing about a new process, or another preferred leader.
    mutating func forgetHandovers() {
        handovers = .handovers
        nextHandoverAt = .zero
    }
}
