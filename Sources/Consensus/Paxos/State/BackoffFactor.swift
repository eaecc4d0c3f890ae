/// An exponential back-off factor, used by both elections and handovers (docs/internals/leadership.md, "Back-off").
///
/// The first failure leaves the factor at 1, and each further one doubles it. Each `decayTime` without a failure cancels one failure.
package struct BackoffFactor: Hashable, Sendable {
    let maximum: Int64
    private let decayTime: TimeSpan
    private var failureCount = 0
    private var lastFailureAt = Instant.zero

    /// The factor for failure detection timeouts. Long timeouts delay a failover, so it decays quickly.
    package static let timeouts = BackoffFactor(maximum: 8, decayTime: .milliseconds(5000))
    /// The back-off for the interval between handovers. Even the longest interval is shorter than `decayTime`, so the factor does not decay
    /// just because the leader waits for its next handover.
    static let handovers = BackoffFactor(maximum: 128, decayTime: .milliseconds(300_000))

    private init(maximum: Int64, decayTime: TimeSpan) {
        self.maximum = maximum
        self.decayTime = decayTime
    }

    package func value(at now: Instant) -> Int64 { Self.factor(after: decayedFailureCount(at: now)) }

    /// Records a failure, which doubles the factor. If known, `needed` is the factor that would have avoided the failure. The factor is not
    /// raised once it has reached `needed`, and a failure that half the factor would have avoided is ignored.
    package mutating func recordFailure(needing needed: Int64 = .max, at now: Instant) {
        let count = decayedFailureCount(at: now)
        let factor = Self.factor(after: count)
        guard needed > max(factor / 2, 1) else { return }
        failureCount = factor < min(needed, maximum) ? count + 1 : count
        lastFailureAt = now
    }

    private func decayedFailureCount(at now: Instant) -> Int {
        failureCount == 0 ? 0 : max(0, failureCount - Int((now - lastFailureAt).nanoseconds / decayTime.nanoseconds))
    }

    private static func factor(after decayedFailureCount: Int) -> Int64 { 1 << max(0, decayedFailureCount - 1) }
}
