/// Judges a replica's disk by how long its ledger's syncs take (docs/internals/leadership.md, "Slow disks").
struct DiskHealth: Hashable, Sendable {
    static let slowSyncThreshold: TimeSpan = .milliseconds(50)
    /// A burst of slow syncs that ends within this time does not make the disk count as slow.
    private static let toleratedSlowBurstMax: TimeSpan = .milliseconds(2000)
    private static let recoveryTimeRange: ClosedRange<TimeSpan> = TimeSpan.milliseconds(5000)...TimeSpan.milliseconds(320_000)
    /// If a disk turns slow again within this time, it must be fast for twice as long to count as recovered.
    private static let relapseWindow: TimeSpan = .milliseconds(600_000)
    private static let probeIntervalRange: ClosedRange<TimeSpan> = TimeSpan.milliseconds(500)...TimeSpan.milliseconds(10_000)

    /// One bit for each of the last eight syncs. It is set for a slow one.
    private var recentSlowSyncBits: UInt8 = 0
    private var averageSyncTime: TimeSpan = .zero
    /// Since when at least half of the recent syncs have been slow.
    private(set) var suspectedSlowSince: Instant?
    /// The average sync time when the disk was last found slow. Nil once it has recovered.
    private(set) var syncTimeIfSlow: TimeSpan?
    private var foundSlowAt: Instant?
    private var fastTimeNeededToRecover: TimeSpan = DiskHealth.recoveryTimeRange.lowerBound
    /// When an idle replica has to sync, in order to learn whether its disk has recovered.
    private(set) var probeDueAt: Instant = .distantFuture

    /// The sync time by which replicas compare their disks. After only isolated slow syncs it stays below `slowSyncThreshold`: an idle
    /// replica would not measure again, so a wrong value would stay.
    var syncTime: TimeSpan {
        syncTimeIfSlow ?? (suspectedSlowSince != nil ? averageSyncTime : min(averageSyncTime, Self.slowSyncThreshold - .milliseconds(1)))
    }

    mutating func record(syncTime time: TimeSpan, at now: Instant) {
        let isSlow = time >= Self.slowSyncThreshold
        recentSlowSyncBits = recentSlowSyncBits << 1 | (isSlow ? 1 : 0)
        averageSyncTime = (averageSyncTime * 3 + time) / 4
        suspectedSlowSince = recentSlowSyncBits.nonzeroBitCount >= 4 ? suspectedSlowSince ?? now : nil
        if let suspectedSlowSince {
            if isSlow, syncTimeIfSlow != nil || now - suspectedSlowSince >= Self.toleratedSlowBurstMax { markSlow(at: now) }
        } else if !isSlow, let foundSlowAt, now - foundSlowAt >= fastTimeNeededToRecover {
            syncTimeIfSlow = nil
        }
        probeDueAt = suspectedSlowSince == nil && syncTimeIfSlow == nil ? .distantFuture : now + probeInterval(after: time, at: now)
    }

    /// The time until the next probe, a sync that only measures the disk. Many ledgers may share the disk, so probes become rarer the
    /// longer it stays slow. They are also rare once it is fast again, and only has to stay so for `fastTimeNeededToRecover`.
    private func probeInterval(after time: TimeSpan, at now: Instant) -> TimeSpan {
        let wanted: TimeSpan =
            if time >= Self.slowSyncThreshold {
                max(time * 10, (now - (suspectedSlowSince ?? now)) / 4)
            } else if suspectedSlowSince == nil, let foundSlowAt {
                fastTimeNeededToRecover - (now - foundSlowAt)
            } else {
                .zero
            }
        return min(max(wanted, Self.probeIntervalRange.lowerBound), Self.probeIntervalRange.upperBound)
    }

    private mutating func markSlow(at now: Instant) {
        if syncTimeIfSlow == nil {
            let isRelapse = foundSlowAt.map { now - $0 < Self.relapseWindow } ?? false
            fastTimeNeededToRecover =
                isRelapse ? min(fastTimeNeededToRecover * 2, Self.recoveryTimeRange.upperBound) : Self.recoveryTimeRange.lowerBound
        }
        syncTimeIfSlow = max(averageSyncTime, Self.slowSyncThreshold)
        foundSlowAt = now
    }
}
