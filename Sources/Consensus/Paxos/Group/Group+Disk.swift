/// Keeps leadership away from slow disks. A leader applies only what its own ledger has synced, so all its clients wait for its disk
/// (docs/internals/leadership.md, "Slow disks").
extension Group {
    /// How long this replica's syncs take, if its disk counts as slow.
    package var slowSyncTime: TimeSpan? { disk.slowTime }

    /// How long the ledger has owed a sync, if that is beyond the limit.
    package func ledgerStall(at now: Instant) -> TimeSpan? {
        guard let since = durability.unsyncedSince, now - since > settings.stallLimit(holding: log.byteCount) else { return nil }
        return now - since
    }

    /// A hung disk completes no sync that could be measured.
    func reportedSyncTime(at now: Instant) -> TimeSpan { max(disk.syncTime, ledgerStall(at: now) == nil ? .zero : settings.stallLimit) }

    mutating func record(syncTime: TimeSpan, _ now: Instant, _ output: inout Output) {
        let wasSlow: Bool = disk.slowTime != nil
        disk.record(syncTime: syncTime, at: now)
        if wasSlow != (disk.slowTime != nil) { output.notices.append(.diskChanged(slowSyncTime: disk.slowTime)) }
    }

    var diskProbeDueAt: Instant { durability.unsyncedSince == nil ? disk.probeDueAt : .distantFuture }

    /// Writes the promise again, which changes nothing and takes a sync.
    mutating func tickDiskProbe(_ now: Instant, _ output: inout Output) {
        if now >= diskProbeDueAt { write(promise: promised, now, &output) }
    }

    /// A follower that reports no sync time does not count. Its release would hand leadership back.
    func hasFasterDisk(_ follower: Follower) -> Bool {
        guard let own = disk.slowTime, disk.suspectedSince != nil, let other = follower.syncTime else { return false }
        return other * 3 <= own
    }

    /// The factor is half of the one in `hasFasterDisk`, so that varying times do not move leadership back and forth.
    func hasSlowerDisk(_ follower: Follower) -> Bool {
        follower.syncTime.map { $0 >= DiskHealth.slowSync && $0 * 2 > disk.syncTime * 3 } ?? false
    }
}
