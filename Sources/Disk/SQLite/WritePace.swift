/// Decides how long the writer of a file rests after it has synced a piece, so that others' syncs have the disk meanwhile.
///
/// It rests three times as long as the sync took. In five seconds, the time of a table's batch, that is half a second at most. So even a writer that
/// always has work hardly loses by it.
package struct WritePace {
    package static let restMax = Duration.milliseconds(10)
    package static let window = Duration.seconds(5)
    package static let restPerWindow = Duration.milliseconds(500)

    private var windowBegan: ContinuousClock.Instant
    private var rested = Duration.zero

    package init(at now: ContinuousClock.Instant) {
        windowBegan = now
    }

    /// `sync` is how long the last sync took.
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
