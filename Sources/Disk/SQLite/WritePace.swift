/// Decides how long a file's writer sleeps after syncing a chunk, so that other syncs can use the disk.
///
/// It sleeps three times as long as the sync took, but at most half a second in five seconds, the duration of a table's batch. So even a
/// writer that is always busy loses little.
package struct WritePace {
    package static let restMax = Duration.milliseconds(10)
    package static let window = Duration.seconds(5)
    package static let restPerWindow = Duration.milliseconds(500)

    private var windowBegan: ContinuousClock.Instant
    private var rested = Duration.zero

    package init(at now: ContinuousClock.Instant) {
        windowBegan = now
    }

    /// Returns how long to sleep. `sync` is how long the last sync took.
    package mutating func rest(after sync: Duration, at now: ContinuousClock.Instant) -> Duration {
        if now - windowBegan >= Self.window {
            windowBegan = now
            rested = .zero
        }
        let rest = min(sync * 3, Self.restMax, Self.restPerWindow - rested)
        rested += rest
        return rest
    }
}
