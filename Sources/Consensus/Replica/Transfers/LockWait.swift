import DecreePaxos

/// The state of a hand-over of keys that waits for the locks of long commands or transactions. It decides when the leader refuses new
/// locks, and when it holds writes back. One long command is no reason to hold writes back, but a series of them might never end.
struct LockWait {
    private static let lockRefusalPeriod: TimeSpan = .milliseconds(1000)

    private let since: Instant
    private var lockRefusalBeganAt: Instant
    /// Whether a long command has ended during this wait, and the keys are still locked.
    var hasLongCommandEnded: Bool = false

    init(since: Instant) { (self.since, lockRefusalBeganAt) = (since, since) }

    /// Whether the wait has lasted so long that the leader has to hold new writes back. `holdMax` is how long one write may be held back.
    func shouldHoldWrites(at now: Instant, holdMax: TimeSpan) -> Bool { now - since >= holdMax * (hasLongCommandEnded ? 4 : 16) }

    /// Whether the leader refuses new locks now. It does so only in every other period, since a long command may block the hand-over for
    /// minutes.
    func refusesNewLocks(at now: Instant) -> Bool {
        ((now - lockRefusalBeganAt).nanoseconds / Self.lockRefusalPeriod.nanoseconds).isMultiple(of: 2)
    }

    /// Restarts the period in which new locks are refused. It has to outlast the locks that were taken before it, or each pause would let
    /// new ones in.
    mutating func extendLockRefusal(at now: Instant) { lockRefusalBeganAt = now }
}
