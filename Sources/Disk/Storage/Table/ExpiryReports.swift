import Replica
import Rows
import ShardState

/// Decides what a table tells its replica about expiry and time.
struct ExpiryReports {
    /// The last report's next expiry, in the shard's time.
    private var reportedExpiry: UInt64?
    private var isDebtReported: Bool = false
    private var reportedOffset: ClockOffset = .zero
    /// The transfers under which expired keys were passed over, because the shard did not serve them.
    private var passedOverUnder: KeyTransfers?
    /// Keys have come from a shard whose time is later.
    var hasAdoptedTime: Bool = false

    /// A key expires only in the shard that serves it. Elsewhere its row may be outdated, and its TTL may have been extended.
    mutating func search(at time: UInt64, onlyDebt: Bool, _ rows: inout OverlaidRows, _ machine: StateMachine) throws -> TableExpiry {
        guard !machine.deferred.isResettingClock else {
            rows.forgetExpiring()
            return report(next: nil, expired: [], rows, machine)
        }
        rows.beginReading()
        let due = try rows.takeExpired(at: machine.clockOffset.shardTime(of: time), extraWork: onlyDebt ? 0 : ExpiryWork.keysOfEntry)
        try rows.endReading()
        let expired: [Key] = due.keys.filter(machine.transfers.serves)
        if expired.count < due.keys.count, passedOverUnder == nil { passedOverUnder = machine.transfers }
        var found: TableExpiry = report(next: rows.nextExpiry, expired: expired, rows, machine)
        found.fieldCounts = due.fieldCounts
        return found
    }

    /// Nil unless the leader has to search sooner than the last report said.
    mutating func earlierExpiry(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry? {
        if let earlier = passedOverUnder, earlier.servedRanges != machine.transfers.servedRanges { return restart(&rows, machine) }
        guard let next = rows.nextExpiry, next < reportedExpiry ?? .max || rows.hasExpiryDebt && !isDebtReported else { return nil }
        return report(next: next, expired: nil, rows, machine)
    }

    /// Nil unless the shard's time has changed in another way than by its leader's clock.
    mutating func timeChange(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry? {
        guard hasAdoptedTime || machine.clockOffset != reportedOffset else { return nil }
        (hasAdoptedTime, reportedOffset) = (false, machine.clockOffset)
        return restart(&rows, machine)
    }

    /// Makes the leader search all rows again.
    private mutating func restart(_ rows: inout OverlaidRows, _ machine: StateMachine) -> TableExpiry {
        passedOverUnder = nil
        rows.forgetExpiring()
        return report(next: max(rows.time, 1), expired: nil, rows, machine)
    }

    private mutating func report(next: UInt64?, expired: [Key]?, _ rows: OverlaidRows, _ machine: StateMachine) -> TableExpiry {
        (reportedExpiry, isDebtReported) = (next, rows.hasExpiryDebt)
        let offset: ClockOffset = machine.clockOffset
        var report: TableExpiry = TableExpiry(time: offset.groupTime(of: rows.time), next: next.map(offset.groupTime), expired: expired)
        (report.hasDebt, report.clockOffset) = (isDebtReported, offset)
        return report
    }
}
