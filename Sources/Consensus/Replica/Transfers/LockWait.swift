import DecreePaxos

/// A hand-over that waits for long commands or transactions. One long command is no reason to hold other writes back, but a row of them
/// would never end.
struct LockWait {
    private static let barTime: TimeSpan = .milliseconds(1000)

    private let since: Instant
    private var barBeganAt: Instant
    /// A command has ended since then, and the keys are still locked.
    var hasSeenAnEnd: Bool = false

    init(since: Instant) { (self.since, barBeganAt) = (since, since) }

    /// `holdMax` is how long one write may be held back.
    func needsHolds(at now: Instant, holdMax: TimeSpan) -> Bool { now - since >= holdMax * (hasSeenAnEnd ? 4 : 16) }

    /// New locks are refused only half of the time, since a long command may be in the way for minutes.
    func barsLocks(at now: Instant) -> Bool { ((now - barBeganAt).nanoseconds / Self.barTime.nanoseconds).isMultiple(of: 2) }

    /// A bar has to outlast the locks that were taken before it, or each pause would bring new ones.
    mutating func extendBar(at now: Instant) { barBeganAt = now }
}
