/// The back-off state that a replica keeps across its terms as leader.
struct LeadershipBackoff: Hashable, Sendable {
    private var timeouts = BackoffFactor.timeouts
    private var handovers = BackoffFactor.handovers
    /// This replica begins no handover before this moment, unless its disk or its lack of a quorum forces one.
    private(set) var nextHandoverAt = Instant.zero

    func timeoutFactor(at now: Instant) -> Int64 { timeouts.value(at: now) }

    /// Records that this replica lost its leadership to a timeout. It is still running, so it was slow and not dead.
    mutating func recordTimeout(at now: Instant, _ settings: Settings) {
        if settings.isBackoffEnabled { timeouts.recordFailure(at: now) }
    }

    /// Records a handover. Each one counts as a failure, since this replica hands over again only if leadership has come back to it.
    mutating func recordHandover(at now: Instant, _ settings: Settings) {
        guard settings.isBackoffEnabled else { return }
        handovers.recordFailure(at: now)
        nextHandoverAt = now + settings.stableTimeBeforeHandover * 2 * handovers.value(at: now)
    }

    /// Resets the handover back-off. Earlier handovers are irrelevant once the preferred leader has restarted or changed.
    mutating func forgetHandovers() {
        handovers = .handovers
        nextHandoverAt = .zero
    }
}
