/// Decides how long a file's writer sleeps after syncing a chunk, so that other syncs can use the disk.
///
/// The writer sleeps three times as long as the sync took, but for at most half a second in every five seconds (about the duration of one
/// batch). So even a writer that is always busy loses little throughput.
package struct WritePacer {
    package static let singleSleepMax = Duration.milliseconds(10)
    package static let budgetPeriod = Duration.seconds(5)
    package static let sleepPerWindowMax = Duration.milliseconds(500)

    private var windowStart: ContinuousClock.Instant
    private var sleptInWindow = Duration.zero

    package init(at now: ContinuousClock.Instant) {
        windowStart = now
    }

    /// Returns how long to sleep. `sync` is how long the last sync took.
    package mutating func sleepDuration(after sync: Duration, at now: ContinuousClock.Instant) -> Duration {
        if now - windowStart >= Self.budgetPeriod {
            windowStart = now
            sleptInWindow = .zero
        }
        let sleepDuration = min(sync * 3, Self.singleSleepMax, Self.sleepPerWindowMax - sleptInWindow)
        sleptInWindow += sleepDuration
        return sleepDuration
    }
}
