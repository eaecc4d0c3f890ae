/// A leader's record of one follower's read lease, and the decision whether the follower keeps up well enough to have one
/// (docs/internals/distance.md, "Holders that fall behind").
struct FollowerReadLease: Hashable, Sendable {
    enum Verdict {
        case grant
        case refuse
        /// No lease yet: the follower first has to acknowledge a trial entry in time.
        case needsTrialEntry
    }

    /// When the read lease ends. Until then, no slot becomes visible without the follower's acknowledgement. Nil if the leader does not
    /// wait for it.
    private(set) var endsAt: Instant?
    /// The last slot that clients may have seen before this follower got its read lease. It needs that slot before it may use the lease.
    private(set) var requiredSlotForLease: Slot = .none
    /// A proposed slot by which the leader measures whether the follower is late.
    private var timedSlot: TimedSlot?
    private var retryDelay: TimeSpan = .zero
    private var nextTrialAt: Instant = .zero

    private struct TimedSlot: Hashable, Sendable {
        let slot: Slot
        let takenAt: Instant
    }

    private static let retryDelayMin: TimeSpan = .milliseconds(1000)
    private static let retryDelayMax: TimeSpan = .milliseconds(16_000)
    private static let relapseWindow: TimeSpan = .milliseconds(60_000)

    var holdsLease: Bool { endsAt != nil }

    /// Decides whether to grant the follower a read lease, given its reply to the heartbeat sent at `sentAt`. The follower's delay is
    /// measured between two of the leader's send times, so network distance does not count against it.
    mutating func decideOnLease(acknowledged: Slot, last: Slot, sentAt: Instant, _ settings: Settings, at now: Instant) -> Verdict {
        let isOwed = acknowledged < timedSlot?.slot ?? .none
        let age = timedSlot.map { sentAt - $0.takenAt } ?? .zero
        let isLate = isOwed && age > settings.lease / 3
        if holdsLease {
            startTimingAcknowledgement(last, acknowledged: acknowledged, at: now)
            return isLate ? .refuse : .grant
        }
        guard timedSlot != nil else {
            if retryDelay == .zero, acknowledged == last { return .grant }
            return now >= nextTrialAt ? .needsTrialEntry : .refuse
        }
        guard !isLate, age <= settings.lease else {
            timedSlot = nil
            nextTrialAt = now + Self.retryDelayMin
            return .refuse
        }
        return isOwed ? .refuse : .grant
    }

    /// Starts timing the follower's acknowledgement of `slot`, unless an earlier slot is still being timed. For a follower without a lease,
    /// this begins a trial.
    mutating func startTimingAcknowledgement(_ slot: Slot, acknowledged: Slot, at now: Instant) {
        if acknowledged >= timedSlot?.slot ?? .none { timedSlot = acknowledged < slot ? TimedSlot(slot: slot, takenAt: now) : nil }
    }

    mutating func recordGrant(until end: Instant, horizon: Slot) {
        if endsAt == nil { requiredSlotForLease = horizon }
        endsAt = max(endsAt ?? end, end)
    }

    mutating func endExpiredLease(hasHeldUpWrites: Bool, at now: Instant) {
        endsAt = nil
        timedSlot = nil
        guard hasHeldUpWrites else { return }
        retryDelay =
            now - nextTrialAt > Self.relapseWindow ? Self.retryDelayMin : min(max(retryDelay * 2, Self.retryDelayMin), Self.retryDelayMax)
        nextTrialAt = now + retryDelay
    }
}
