import DecreeReplica
import DecreeRows
import DecreeShardState

/// Builds the `KeyExpiryReport` with which a table tells its replica which keys have expired, when the next will, and whether the clock by
/// which keys expire has jumped. It remembers the last report, so that it reports only what has changed.
struct ExpiryReporter {
    /// The most keys in `lockedExpiredKeys`. With more, they are no longer tracked, and the search for expired keys restarts on all rows.
    private static let lockedExpiredKeysMax: Int = 4096

    /// When the next key expires, according to the last report. It uses the same clock as the expiry times in the rows.
    private var reportedNextExpiryTime: UInt64?
    private var hasReportedExpiryLag: Bool = false
    private var reportedClockOffset: ClockOffset = .zero
    /// The shard's key transfers at the time when a search first skipped expired keys that the shard did not serve. If the served ranges
    /// change from these, the search has to restart to find the skipped keys.
    private var keyTransfersAtFirstSkippedKey: KeyTransfers?
    /// Expired keys that could not be removed, because a long command or a cross-shard transaction had locked them. They are kept here to
    /// be reported again, since the `ExpiryQueue` returns each key only once.
    private var lockedExpiredKeys: [Key] = []
    /// Whether an applied entry may have unlocked some of `lockedExpiredKeys` since they were last checked.
    var mustRecheckLockedKeys: Bool = false
    /// Set when the clock by which keys expire has jumped forward, because keys were moved here from a shard whose clock is ahead.
    var didKeyTransferAdvanceClock: Bool = false

    /// Reports the keys that have expired at `time`. It leaves out keys that this shard does not serve: their rows may be outdated, and the
    /// serving shard may have extended their TTLs.
    mutating func findExpiredKeys(at time: UInt64, onlyToKeepUp onlyDebt: Bool, _ rows: inout OverlaidRows, _ machine: StateMachine) throws
        -> KeyExpiryReport
    {
        guard !machine.deferred.isResettingClock else {
            rows.discardExpiryQueue()
            return makeReport(next: nil, expired: [], rows, machine)
        }
        rows.fileReader.beginSharedTransaction()
        let due = try rows.takeExpiredKeys(
            at: machine.clockOffset.shardTime(of: time), extraWork: onlyDebt ? 0 : KeyRemovalCost.keysPerLogEntryMax)
        try rows.fileReader.endSharedTransaction()
        let keys = due.keys + takeUnlockedExpiredKeys(machine)
        let expired = keys.filter(machine.transfers.serves)
        if expired.count < keys.count, keyTransfersAtFirstSkippedKey == nil { keyTransfersAtFirstSkippedKey = machine.transfers }
        var found = makeReport(next: rows.nextExpiryTime, expired: expired, rows, machine)
        found.expiredHashFieldCounts = due.fieldCounts
        return found
    }

    /// Remembers which of these expired keys are locked by a long command or a cross-shard transaction. The removal that was just applied
    /// has skipped them, so they have to be reported again later.
    mutating func recordLockedExpiredKeys(among keys: [Key], _ rows: OverlaidRows, _ machine: StateMachine) {
        // Only a table with an expiry queue, such as the leader's, has to remember locked keys. A new leader searches all rows anyway.
        guard rows.memory.expiryQueue != nil, !machine.deferred.isIdle, lockedExpiredKeys.count <= Self.lockedExpiredKeysMax else { return }
        let used = keys.filter(machine.deferred.isUsing)
        guard !used.isEmpty else { return }
        // Avoid duplicates. Each step of a long command puts its key into the expiry queue again, and each duplicate would cost a log entry
        // once the key is unlocked.
        let known = KeySet(lockedExpiredKeys)
        lockedExpiredKeys += used.filter { !known.contains($0) }
    }

    private mutating func takeUnlockedExpiredKeys(_ machine: StateMachine) -> [Key] {
        guard !lockedExpiredKeys.isEmpty, lockedExpiredKeys.count <= Self.lockedExpiredKeysMax else { return [] }
        let freed = lockedExpiredKeys.filter { !machine.deferred.isUsing($0) }
        lockedExpiredKeys.removeAll { !machine.deferred.isUsing($0) }
        return freed
    }

    /// Returns a new report if the leader has to search for expired keys sooner than the last report said, and otherwise nil.
    mutating func takeReportIfExpiryMovedEarlier(_ rows: inout OverlaidRows, _ machine: StateMachine) -> KeyExpiryReport? {
        if let earlier = keyTransfersAtFirstSkippedKey, earlier.servedRanges != machine.transfers.servedRanges {
            return restartExpiredKeySearch(&rows, machine)
        }
        if exchange(&mustRecheckLockedKeys, with: false), lockedExpiredKeys.contains(where: { !machine.deferred.isUsing($0) }) {
            return lockedExpiredKeys.count > Self.lockedExpiredKeysMax
                ? restartExpiredKeySearch(&rows, machine) : makeReport(next: max(rows.time, 1), expired: nil, rows, machine)
        }
        guard let next = rows.nextExpiryTime,
            next < reportedNextExpiryTime ?? .max || rows.isExpiryLagging && !hasReportedExpiryLag
        else { return nil }
        return makeReport(next: next, expired: nil, rows, machine)
    }

    /// Returns a report if the clock by which keys expire has jumped, and otherwise nil. A `ClockReset` sets that clock back, and keys that
    /// move here from another shard can set it forward.
    mutating func takeReportIfClockJumped(_ rows: inout OverlaidRows, _ machine: StateMachine) -> KeyExpiryReport? {
        guard didKeyTransferAdvanceClock || machine.clockOffset != reportedClockOffset else { return nil }
        didKeyTransferAdvanceClock = false
        reportedClockOffset = machine.clockOffset
        return restartExpiredKeySearch(&rows, machine)
    }

    /// Discards the expiry queue, and returns a report that makes the leader search all rows for expired keys again.
    private mutating func restartExpiredKeySearch(_ rows: inout OverlaidRows, _ machine: StateMachine) -> KeyExpiryReport {
        keyTransfersAtFirstSkippedKey = nil
        lockedExpiredKeys = []
        rows.discardExpiryQueue()
        return makeReport(next: max(rows.time, 1), expired: nil, rows, machine)
    }

    private mutating func makeReport(next: UInt64?, expired: [Key]?, _ rows: OverlaidRows, _ machine: StateMachine) -> KeyExpiryReport {
        reportedNextExpiryTime = next
        hasReportedExpiryLag = rows.isExpiryLagging
        let offset = machine.clockOffset
        var report = KeyExpiryReport(
            newestAppliedEntryTime: offset.groupTime(of: rows.time), nextKeyExpiryTime: next.map(offset.groupTime), expiredKeys: expired)
        report.removalsLagBehindTTLWrites = hasReportedExpiryLag
        report.totalClockSetback = offset
        return report
    }
}
