import Paxos

/// Slows a shard's writers down while they change moving keys faster than these are copied. Otherwise the copy would never end.
///
/// It counts in steps of the copy. Writers may add three quarters of a step's work during each step. Beyond that the leader holds its proposals
/// back until the copy has caught up.
struct WriteThrottle {
    private static let share: Double = 0.75
    /// A burst of so many steps slows nobody.
    private static let burstMax: Double = 16
    /// What one huge command adds beyond this is forgiven.
    private static let debtMax: Double = 96

    /// The longest time for which a write is held back.
    private let holdMax: TimeSpan
    private var debt: Double = 0
    /// Nil while writes are not held back.
    private(set) var holdsUntil: Instant?

    init(holdMax: TimeSpan) { self.holdMax = holdMax }

    /// Writers have added `count` rows to the copy's work, of which one step takes `perStep`.
    mutating func added(_ count: Int, perStep: Int) { debt = min(debt + Double(count) / Double(perStep), Self.debtMax) }

    mutating func beginStep(at now: Instant) {
        debt = max(debt - Self.share, 0)
        let until = holdsUntil ?? now + holdMax
        holdsUntil = debt > Self.burstMax && now < until ? until : nil
    }

    /// A step that takes long does not hold writes back any longer.
    mutating func tick(at now: Instant) { if let holdsUntil, now >= holdsUntil { self.holdsUntil = nil } }

    mutating func reset() { self = WriteThrottle(holdMax: holdMax) }
}
