import DecreeReplica
import DecreeRows
import DecreeShardState

/// Decides what a table tells its replica about expiry and time.
struct ExpiryReports {
    /// With more skipped keys, all rows are searched again.
    private static let skippedMax: Int = 4096

    /// The last report's next expiry, in the shard's time.
    private var reportedExpiry: UInt64?
    private var isDebtReported: Bool = false
    private var reportedOffset: ClockOffset = .zero
    /// The transfers under which expired keys were passed over, because the shard did not serve them.
    private var passedOverUnder: KeyTransfers?
    /// Expired keys that a removal has skipped, because they were in use. The rows' queue names each key only once.
    private var skipped: [Key] = []
    /// Whether an entry may have freed some of them since they were last looked at.
    var mayHaveFreedKeys: Bool = false
    /// Keys have come from a shard whose time is later.
    var hasAdoptedTime: Bool = false

    /// A key expires only in the shard that serves it. Elsewhere its row may be outdated, and its TTL may have been extended.
    mutating func search(at time: UInt64, onlyDebt: Bool, _ rows: inout OverlaidRows, _ machine: StateMachine) throws -> TableExpiry {
        guard !machine.deferred.isResettingClock else {
            rows.forgetExpiring()
            return report(next: nil, expired: [], rows, machine)
        }
        rows.stored.beginReading()
        let due = try rows.takeExpired(at: machine.clockOffset.shardTime(of: time), extraWork: onlyDebt ? 0 : ExpiryWork.keysOfEntry)
        try rows.stored.endReading()
        let keys: [Key] = due.keys + takeFreed(machine)
        let expired: [Key] = keys.filter(machine.transfers.serves)
        if expired.count < keys.count, passedOverUnder == nil { passedOverUnder = machine.transfers }
        var found: TableExpiry = report(next: rows.nextExpiry, expired: expired, rows, machine)
        found.fieldCounts = due.fieldCounts
        return found
    }

    /// A removal of these keys has just been applied.
    mutating func noteSkipped(among keys: [Key], _ rows: OverlaidRows, _ machine: StateMachine) {
        // Only a table that has searched needs to know. A new leader searches all rows.
        guard rows.memory.expiring != nil, !machine.deferred.isIdle, skipped.count <= Self.skippedMax else { return }
        let used = keys.filter(machine.deferred.use)
        guard !used.isEmpty else { return }
        // Each step of a long command makes its key due again. Each mention would become an entry once the key is free.
        let known = KeySet(skipped)
        skipped += used.filter { !known.contains($0) }
    }

    private mutating func takeFreed(_ machine: StateMachine) -> [Key] {
        guard !skipped.isEmpty, skipped.count <= Self.skippedMax else { return [] }
        let freed: [Key] = skipped.filter { !machine.deferred.use($0) }
        skipped.removeAll { !machine.deferred.use($0) }
        return freed
    }

    /// Nil unless the leader has to search sooner than the last report said.
    mutating func earlierExpiry(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry? {
        if let earlier = passedOverUnder, earlier.servedRanges != machine.transfers.servedRanges { return restart(&rows, machine) }
        if exchange(&mayHaveFreedKeys, with: false), skipped.contains(where: { !machine.deferred.use($0) }) {
            return skipped.count > Self.skippedMax ? restart(&rows, machine) : report(next: max(rows.time, 1), expired: nil, rows, machine)
        }
        guard let next = rows.nextExpiry, next < reportedExpiry ?? .max || rows.hasExpiryDebt && !isDebtReported else { return nil }
        return report(next: next, expired: nil, rows, machine)
    }

    /// Nil unless the shard's time has changed in another way than by its leader's clock.
    mutating func timeChange(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry? {
        guard hasAdoptedTime || machine.clockOffset != reportedOffset else { return nil }
        hasAdoptedTime = false
        reportedOffset = machine.clockOffset
        return restart(&rows, machine)
    }

    /// Makes the leader search all rows again.
    private mutating func restart(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry {
        passedOverUnder = nil
        skipped = []
        rows.forgetExpiring()
        return report(next: max(rows.time, 1), expired: nil, rows, machine)
    }

    private mutating func report(next: UInt64?, expired: [Key]?, _ rows: OverlaidRows, _ machine: StateMachine) -> TableExpiry {
        reportedExpiry = next
        isDebtReported = rows.hasExpiryDebt
        let offset: ClockOffset = machine.clockOffset
        var report = TableExpiry(time: offset.groupTime(of: rows.time), next: next.map(offset.groupTime), expired: expired)
        report.hasDebt = isDebtReported
        report.clockOffset = offset
        return report
    }
}
