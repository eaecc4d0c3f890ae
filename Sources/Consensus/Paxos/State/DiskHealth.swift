/// Judges a replica's disk by how long its ledger's syncs take (docs/internals/leadership.md, "Slow disks").
struct DiskHealth: Hashable, Sendable {
    /// A sync that takes this long is slow.
    static let slowSync: TimeSpan = .milliseconds(50)
    /// A burst of slow syncs that ends within this time has no effect.
    private static let burstMax: TimeSpan = .milliseconds(2000)
    private static let recoveryTimes: ClosedRange<TimeSpan> = TimeSpan.milliseconds(5000)...TimeSpan.milliseconds(320_000)
    /// If a disk turns slow again within this time, it must be fast for twice as long to count as recovered.
    private static let relapseTime: TimeSpan = .milliseconds(600_000)
    private static let probeIntervals: ClosedRange<TimeSpan> = TimeSpan.milliseconds(500)...TimeSpan.milliseconds(10_000)

    /// One bit for each of the last eight syncs. It is set for a slow one.
    private var recent: UInt8 = 0
    private var average: TimeSpan = .zero
    /// Since when at least half of the recent syncs have been slow.
    private(set) var suspectedSince: Instant?
    /// The average sync time when the disk was last found slow. Nil once it has recovered.
    private(set) var slowTime: TimeSpan?
    private var foundSlowAt: Instant?
    private var recoveryTime: TimeSpan = DiskHealth.recoveryTimes.lowerBound
    /// When an idle replica has to sync, in order to learn whether its disk has recovered.
    private(set) var probeDueAt: Instant = .distantFuture

    /// The sync time that replicas use to compare their disks. Isolated slow syncs do not raise it to `slowSync`, since no probe would
    /// follow to correct it.
    var syncTime: TimeSpan { slowTime ?? (suspectedSince != nil ? average : min(average, Self.slowSync - .milliseconds(1))) }

    mutating func record(syncTime time: TimeSpan, at now: Instant) {
        let isSlow = time >= Self.slowSync
        recent = recent << 1 | (isSlow ? 1 : 0)
        average = (average * 3 + time) / 4
        suspectedSince = recent.nonzeroBitCount >= 4 ? suspectedSince ?? now : nil
        if let suspectedSince {
            if isSlow, slowTime != nil || now - suspectedSince >= Self.burstMax { foundSlow(at: now) }
        } else if !isSlow, let foundSlowAt, now - foundSlowAt >= recoveryTime {
            slowTime = nil
        }
        probeDueAt = suspectedSince == nil && slowTime == nil ? .distantFuture : now + probeInterval(after: time, at: now)
    }

    /// The time until the next probe sync. A node may have many ledgers on this disk, so probes become rare while the disk stays slow, and
    /// while only `recoveryTime` remains to pass.
    private func probeInterval(after time: TimeSpan, at now: Instant) -> TimeSpan {
        let wanted: TimeSpan =
            if time >= Self.slowSync {
                max(time * 10, (now - (suspectedSince ?? now)) / 4)
            } else if suspectedSince == nil, let foundSlowAt {
                recoveryTime - (now - foundSlowAt)
            } else {
                .zero
            }
        return min(max(wanted, Self.probeIntervals.lowerBound), Self.probeIntervals.upperBound)
    }

    private mutating func foundSlow(at now: Instant) {
        if slowTime == nil {
            let isRelapse = foundSlowAt.map { now - $0 < Self.relapseTime } ?? false
            recoveryTime = isRelapse ? min(recoveryTime * 2, Self.recoveryTimes.upperBound) : Self.recoveryTimes.lowerBound
        }
        slowTime = max(average, Self.slowSync)
        foundSlowAt = now
    }
}
