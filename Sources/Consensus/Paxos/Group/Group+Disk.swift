/// Keeps leadership away from slow disks. A leader applies only what its own ledger has synced, so all its clients wait for its disk
/// (docs/internals/leadership.md, "Slow disks").
extension Group {
    /// How long this replica's syncs take, if its disk counts as slow.
    package var slowSyncTime: TimeSpan? { diskHealth.syncTimeIfSlow }

    /// How long the ledger has been waiting for a sync. Nil unless that exceeds the stall limit.
    package func ledgerStall(at now: Instant) -> TimeSpan? {
        guard let since = durability.unsyncedSince, now - since > settings.stallLimit(holding: log.byteCount) else { return nil }
        return now - since
    }

    /// The disk sync time that this replica reports in heartbeat replies. While the ledger is stalled, it is at least the stall limit,
    /// since a hung disk completes no sync that could be measured.
    func reportedSyncTime(at now: Instant) -> TimeSpan { max(effectiveSyncTime, ledgerStall(at: now) == nil ? .zero : settings.stallLimit) }

    /// The delay that this replica adds to a write: its disk's sync time, or the stalls of a CPU-starved node if those are longer.
    private var effectiveSyncTime: TimeSpan { max(diskHealth.syncTime, settings.starvationDelay) }

    mutating func record(syncTime: TimeSpan, _ now: Instant, _ output: inout Output) {
        let wasSlow = diskHealth.syncTimeIfSlow != nil
        diskHealth.record(syncTime: syncTime, at: now)
        if wasSlow != (diskHealth.syncTimeIfSlow != nil) { output.notices.append(.diskChanged(slowSyncTime: diskHealth.syncTimeIfSlow)) }
    }

    var diskProbeDueAt: Instant { durability.unsyncedSince == nil ? diskHealth.probeDueAt : .distantFuture }

    /// Measures the disk's sync time when that is due. It rewrites the current promise, which changes nothing but forces a sync.
    mutating func tickDiskProbe(_ now: Instant, _ output: inout Output) {
        if now >= diskProbeDueAt { write(promise: promised, now, &output) }
    }

    /// Whether this leader's disk is slow, and the follower's is at least three times as fast.
    func hasFasterDisk(_ follower: Follower) -> Bool {
        guard let own = diskHealth.syncTimeIfSlow, diskHealth.suspectedSlowSince != nil, let other = follower.syncTime else { return false }
        return other * 3 <= own
    }

    /// Whether a handover to this follower would help: the leader's node is starved of CPU, and the follower's is not
    /// (docs/internals/leadership.md, "Starving nodes"). A node reports its starvation two stalls before it would hand over itself. So if
    /// all nodes are overloaded together, each learns that in time, and no leadership moves.
    func wouldRelieveStarvation(_ follower: Follower, _ now: Instant) -> Bool {
        guard isStarvedOfCPU, now >= leadershipBackoff.nextHandoverAt, let other = follower.syncTime else { return false }
        return other < settings.baseElectionTimeout
    }

    var isStarvedOfCPU: Bool { settings.starvationFactor >= BackoffFactor.timeouts.maximum }

    /// Whether the follower's disk is slow, and its syncs take over 1.5 times as long as this replica's. `hasFasterDisk` uses a factor of
    /// 3. The gap between the factors keeps varying sync times from moving leadership back and forth.
    func hasSlowerDisk(_ follower: Follower) -> Bool {
        follower.syncTime.map { $0 >= DiskHealth.slowSyncThreshold && $0 * 2 > effectiveSyncTime * 3 } ?? false
    }
}
