import DecreePaxos

/// Slows a shard's writers down while they change moving keys faster than these are copied. Otherwise the copy would never end.
///
/// It counts in steps of the copy. Writers may add three quarters of a step's work during each step. Beyond that the leader holds their writes
/// back until the copy has caught up.
struct WriteThrottle {
    private static let share: Double = 0.75
    /// A burst of this many steps is not throttled.
    private static let burstMax: Double = 16
    /// Caps the debt, which one huge command could otherwise raise without bound.
    private static let debtMax: Double = 96
    private static let stalledHoldsMax: Int = 3

    /// The longest time for which a write is held back.
    private let holdMax: TimeSpan
    private var debt: Double = 0
    /// Nil while writes are not held back.
    private(set) var holdsUntil: Instant?

    /// Writes are held back whatever the debt is, so that the long commands on the keys come to an end.
    var isDraining: Bool = false

    private var hasHoldRunOut: Bool = false
    /// The fewest rows that were left to copy when a hold had run out, and how many holds have not got below that.
    private var leastBacklog: Int = .max
    private var stalledHoldCount: Int = 0

    /// Holds make no progress: after each one, writers change as much as it has copied.
    var isStalled: Bool { stalledHoldCount >= Self.stalledHoldsMax }

    init(holdMax: TimeSpan) { self.holdMax = holdMax }

    /// Writers have added `count` rows to the copy's work, of which one step takes `perStep`.
    mutating func added(_ count: Int, perStep: Int) { debt = min(debt + Double(count) / Double(perStep), Self.debtMax) }

    /// `backlog` counts the changed rows that wait; nil while others are copied for the first time.
    mutating func beginStep(backlog: Int?, at now: Instant) {
        if hasHoldRunOut, let backlog {
            stalledHoldCount = backlog < leastBacklog ? 0 : stalledHoldCount + 1
            leastBacklog = min(leastBacklog, backlog)
            hasHoldRunOut = false
        }
        debt = max(debt - Self.share, 0)
        holdsUntil = isDraining || debt > Self.burstMax && !isStalled ? holdsUntil ?? now + holdMax : nil
    }

    /// Writes have waited for as long as they may.
    mutating func endHold() {
        if holdsUntil != nil { hasHoldRunOut = true }
        holdsUntil = nil
    }

    mutating func reset() { self = WriteThrottle(holdMax: holdMax) }
}
