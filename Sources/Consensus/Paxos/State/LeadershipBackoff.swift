/// The back-off state that a replica keeps across its terms as leader.
struct LeadershipBackoff: Hashable, Sendable {
    private var timeoutBackoff = BackoffFactor.timeouts
    private var handoverBackoff = BackoffFactor.handovers
    /// This replica begins no handover before this moment, unless it is forced to, as by a stalled disk or a lost connection to its quorum.
    private(set) var nextHandoverAt = Instant.zero

    func timeoutFactor(at now: Instant) -> Int64 { timeoutBackoff.value(at: now) }

    /// Records that this replica lost its leadership through a timeout. It was only slow, and not dead, so its timeouts should be longer.
    mutating func recordTimeout(at now: Instant, _ settings: Settings) {
        if settings.isBackoffEnabled { timeoutBackoff.recordFailure(at: now) }
    }

    /// Records a handover, and postpones the next one. Repeated handovers mean that leadership keeps coming back, so the delay doubles.
    mutating func recordHandover(at now: Instant, _ settings: Settings) {
        guard settings.isBackoffEnabled else { return }
        handoverBackoff.recordFailure(at: now)
        nextHandoverAt = now + settings.stableTimeBeforeHandover * 2 * handoverBackoff.value(at: now)
    }

    /// Resets the handover back-off. Earlier handovers are irrelevant once the preferred leader has restarted or changed.
    mutating func forgetHandovers() {
        handoverBackoff = .handovers
        nextHandoverAt = .zero
    }
}
