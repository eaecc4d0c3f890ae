/// Decides for what share of the time a leader accepts writes, so that a lagging follower catches up (docs/internals/snapshots.md, "Under
/// load"). It does not limit slots per second: clients' waits would then grow with the number of clients, and slots differ in size.
///
/// Writes always get at least a quarter of the time. A follower that can't catch up even then is faulty, and must not hold up its group.
struct CatchUpThrottle: Hashable, Sendable {
    private struct AppliedIndexSample: Hashable, Sendable {
        let takenAt: Instant
        let leader: Slot
        let follower: Slot
    }

    private struct SnapshotAttempt: Hashable, Sendable {
        /// The first slot that the follower lacks and the log has dropped.
        let slot: Slot
        let neededAt: Instant
        let throttlesUntil: Instant
    }

    private static let samplingInterval = TimeSpan.milliseconds(2000)
    /// Writes are throttled only at this many slots per second or more. A lower rate says little about how fast a follower can apply.
    private static let loadSlotsPerSecondMin = 20
    private static let writeTimeShareMin = 0.25
    private static let cooldownDuration = TimeSpan.milliseconds(60_000)

    private(set) var writeTimeShare: Double = 1
    private var appliedSlotsPerSecond = 0
    /// Until this time, writes are not paused for this follower, because pausing them did not help it.
    private var cooldownEndsAt = Instant.zero
    private var lastSample: AppliedIndexSample?
    private var lastSnapshotAttempt: SnapshotAttempt?

    /// Updates `writeTimeShare` from the applied indexes of leader and follower. The follower counts as behind if it lags by more than one
    /// interval's writes, or by more than `lagMax` slots.
    mutating func updateWriteTimeShare(leader: Slot, follower: Slot, lagMax: Int, at now: Instant) {
        let next = AppliedIndexSample(takenAt: now, leader: leader, follower: follower)
        guard let last = lastSample else { return lastSample = follower < leader ? next : nil }
        let lag = follower.distance(to: leader)
        if lag <= min(appliedSlotsPerSecond / 5, lagMax / 2) { writeTimeShare = 1 }
        guard now - last.takenAt >= Self.samplingInterval else { return }
        lastSample = next
        func rate(from first: Slot, to end: Slot) -> Int { Int(Double(first.distance(to: end)) * 1000 / (now - last.takenAt).milliseconds) }
        let written = rate(from: last.leader, to: leader)
        appliedSlotsPerSecond = rate(from: last.follower, to: follower)
        guard writeTimeShare < 1 || follower < last.leader || lag > lagMax else { return lastSnapshotAttempt = nil }
        guard written >= Self.loadSlotsPerSecondMin else { return writeTimeShare = 1 }
        if let lastSnapshotAttempt, follower < lastSnapshotAttempt.slot {
            return writeTimeShare = now < lastSnapshotAttempt.throttlesUntil ? Self.writeTimeShareMin : 1
        }
        let wanted = writeTimeShare * 0.75 * Double(appliedSlotsPerSecond) / Double(written)
        if writeTimeShare < 1, wanted < Self.writeTimeShareMin {
            guard writeTimeShare == Self.writeTimeShareMin, appliedSlotsPerSecond <= written else {
                return writeTimeShare = Self.writeTimeShareMin
            }
            cooldownEndsAt = now + Self.cooldownDuration
        }
        writeTimeShare = wanted >= Self.writeTimeShareMin && now >= cooldownEndsAt ? min(wanted, 1) : 1
    }

    /// Records that the follower needs a snapshot. If it needed one before, and the log was compacted before it could catch up, writes are
    /// now throttled for up to twice as long as that failed attempt took.
    mutating func recordSnapshotNeeded(at slot: Slot, _ now: Instant) {
        guard slot != lastSnapshotAttempt?.slot else { return }
        lastSnapshotAttempt = SnapshotAttempt(
            slot: slot, neededAt: now, throttlesUntil: now + (now - (lastSnapshotAttempt?.neededAt ?? now)) * 2)
    }
}

/// Pauses a leader's writes, for at most 300 ms at a time, so that they run only for their allowed share of the time.
struct WritePauseSchedule: Hashable, Sendable {
    private static let excessMillisecondsMax = 75.0

    private(set) var isPaused = false
    /// By how many milliseconds writes have exceeded their allowed share of the time.
    private var excessMilliseconds = 0.0

    mutating func advance(by span: TimeSpan, writeTimeShare: Double) {
        excessMilliseconds =
            writeTimeShare == 1
            ? 0 : min(excessMilliseconds + span.milliseconds * ((isPaused ? 0 : 1) - writeTimeShare), Self.excessMillisecondsMax)
        isPaused = excessMilliseconds > (isPaused ? 0 : Self.excessMillisecondsMax / 2)
    }
}
