import DecreePaxos

/// The last stage of a split or merge has to wait while long commands or transactions have locked the moving keys. This type decides when
/// the leader then refuses new locks, and when it delays new writes. It does not delay writes for a single long command, but does for a
/// series of them, which might never end.
struct KeyMoveLockWait {
    private static let newLockRefusalDuration: TimeSpan = .milliseconds(1000)

    private let waitBeganAt: Instant
    private var refusingNewLocksSince: Instant
    /// Whether a long command has ended during this wait, and the keys are still locked.
    var didLongCommandEndDuringWait: Bool = false

    init(since: Instant) { (self.waitBeganAt, refusingNewLocksSince) = (since, since) }

    /// Whether the wait for the locks has lasted so long that the leader has to delay new writes. `holdMax` is the longest delay of one
    /// write. The limit is reached sooner if one long command has followed another.
    func shouldDelayClientWrites(at now: Instant, holdMax: TimeSpan) -> Bool {
        now - waitBeganAt >= holdMax * (didLongCommandEndDuringWait ? 4 : 16)
    }

    /// Whether the leader refuses new locks on the moving keys now. It alternates between refusing and allowing them, since a long command
    /// may keep the keys from moving for minutes, and transactions must not starve meanwhile.
    func refusesNewLocks(at now: Instant) -> Bool {
        ((now - refusingNewLocksSince).nanoseconds / Self.newLockRefusalDuration.nanoseconds).isMultiple(of: 2)
    }

    /// Restarts the period in which new locks are refused, because transactions still hold earlier ones. If the period ended first, new
    /// locks would be taken before the next one, and the keys might never be free.
    mutating func restartLockRefusalPeriod(at now: Instant) { refusingNewLocksSince = now }
}
