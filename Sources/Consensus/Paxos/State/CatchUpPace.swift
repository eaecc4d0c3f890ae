/// Decides how many slots a second a leader may propose, so that a follower catches up (docs/internals/snapshots.md, "Under load").
///
/// Writes are never slowed to less than a quarter of their rate. A follower that needs more is faulty, and must not hold up its group.
struct CatchUpPace: Hashable, Sendable {
    private struct Sample: Hashable, Sendable {
        let takenAt: Instant
        let leader: Slot
        let follower: Slot
    }

    private struct Overtaking: Hashable, Sendable {
        /// The first slot that the follower lacks and the log has dropped.
        let slot: Slot
        let noticedAt: Instant
        let slowsUntil: Instant
    }

    private static let interval = TimeSpan.milliseconds(2000)
    /// A lower rate is no load, and says little about what a follower manages.
    private static let rateMin = 20

    /// Nil while this follower slows nothing.
    private(set) var rateMax: Int?
    private var unslowedRate = 0
    private var sample: Sample?
    private var overtaking: Overtaking?

    /// Compares the slots that leader and follower have applied. The follower is behind if it lacks an interval's slots, or more than `lagMax`.
    mutating func review(leader: Slot, follower: Slot, lagMax: Int, at now: Instant) {
        let next = Sample(takenAt: now, leader: leader, follower: follower)
        guard let last = sample else { return sample = follower < leader ? next : nil }
        let lag: Int = follower.distance(to: leader)
        if let rate = rateMax, lag <= min(rate / 4, lagMax / 2) { rateMax = nil }
        guard now - last.takenAt >= Self.interval else { return }
        sample = next
        func rate(from first: Slot, to end: Slot) -> Int { Int(Double(first.distance(to: end)) * 1000 / (now - last.takenAt).milliseconds) }
        let (written, applied) = (rate(from: last.leader, to: leader), rate(from: last.follower, to: follower))
        guard rateMax != nil || follower < last.leader || lag > lagMax else { return overtaking = nil }
        if rateMax == nil { unslowedRate = written }
        let awaitsSnapshot: Bool = overtaking.map { follower < $0.slot && now < $0.slowsUntil } ?? false
        let wanted: Int = awaitsSnapshot ? unslowedRate / 4 : applied * 3 / 4
        rateMax = wanted >= max(unslowedRate / 4, Self.rateMin) && wanted < unslowedRate ? wanted : nil
    }

    /// Notes that the follower needs a snapshot. If its last one was outrun, writes are slowed for up to twice as long as that has taken.
    mutating func noteOvertaken(at slot: Slot, _ now: Instant) {
        guard slot != overtaking?.slot else { return }
        overtaking = Overtaking(slot: slot, noticedAt: now, slowsUntil: now + (now - (overtaking?.noticedAt ?? now)) * 2)
    }
}
