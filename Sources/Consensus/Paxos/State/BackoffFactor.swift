/// The one rule by which elections and handovers back off (docs/internals/leadership.md, "Back-off").
///
/// The first failure is free, and each further one doubles the factor. Each `calmTime` without a failure takes one back.
package struct BackoffFactor: Hashable, Sendable {
    let maximum: Int64
    private let calmTime: TimeSpan
    private var failureCount = 0
    private var failedAt = Instant.zero

    /// For the timeouts that decide whether a replica is gone. Long ones delay a failover, so they recover soon.
    package static let timeouts = BackoffFactor(maximum: 8, calmTime: .milliseconds(5000))
    /// For the interval between handovers. The longest one is shorter than the calm time, so waiting alone does not lower it.
    static let handovers = BackoffFactor(maximum: 128, calmTime: .milliseconds(300_000))

    private init(maximum: Int64, calmTime: TimeSpan) {
        self.maximum = maximum
        self.calmTime = calmTime
    }

    package func value(at now: Instant) -> Int64 { Self.factor(after: failures(at: now)) }

    /// - Parameter needed: the factor that would have avoided this failure, if that is known. The factor rises no further, and a smaller
    ///   need does not delay its recovery.
    package mutating func recordFailure(needing needed: Int64 = .max, at now: Instant) {
        let count: Int = failures(at: now)
        let factor: Int64 = Self.factor(after: count)
        guard needed > max(factor / 2, 1) else { return }
        failureCount = factor < min(needed, maximum) ? count + 1 : count
        failedAt = now
    }

    private func failures(at now: Instant) -> Int {
        failureCount == 0 ? 0 : max(0, failureCount - Int((now - failedAt).nanoseconds / calmTime.nanoseconds))
    }

    private static func factor(after failures: Int) -> Int64 { 1 << max(0, failures - 1) }
}
