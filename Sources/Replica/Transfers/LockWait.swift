import Paxos

/// A hand-over that waits for long commands. One of them is no reason to hold other writes back, but a row of them would never end.
struct LockWait {
    let since: Instant
    /// A command has ended since then, and the keys are still locked.
    var hasSeenAnEnd: Bool = false

    /// `holdMax` is how long one write may be held back.
    func needsHolds(at now: Instant, holdMax: TimeSpan) -> Bool { now - since >= holdMax * (hasSeenAnEnd ? 4 : 16) }
}
