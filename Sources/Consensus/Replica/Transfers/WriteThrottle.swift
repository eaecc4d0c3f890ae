import DecreePaxos

/// Slows a shard's writers down while they change moving keys faster than these are copied. Otherwise the copy would never end.
///
/// It counts in steps of the copy. Writers may add three quarters of a step's work during each step. Beyond that the leader holds their
/// writes back until the copy has caught up.
struct WriteThrottle {
    private static let writerSharePerStep: Double = 0.75
    /// A burst of this many steps is not throttled.
    private static let burstStepsMax: Double = 16
    /// Caps the debt, which one huge command could otherwise raise without bound.
    private static let debtStepsMax: Double = 96
    private static let stalledHoldsMax: Int = 3

    /// The longest time for which a write is held back.
    private let holdMax: TimeSpan
    /// The work that writers have added beyond their share, in steps of the copy.
    private var debtSteps: Double = 0
    /// When the current hold on writes runs out. Nil while writes are not held back.
    private(set) var holdsUntil: Instant?

    /// Whether writes are held back whatever the debt is, so that the long commands on the keys come to an end.
    var isDraining: Bool = false

    private var hasHoldRunOut: Bool = false
    /// The smallest backlog that was left when a hold had run out. `stalledHoldCount` counts the holds in a row that have not got below it.
    private var smallestBacklog: Int = .max
    private var stalledHoldCount: Int = 0

    /// Whether holding writes back has stopped helping: after each hold, writers change as much as was copied during it.
    var isStalled: Bool { stalledHoldCount >= Self.stalledHoldsMax }

    init(holdMax: TimeSpan) { self.holdMax = holdMax }

    /// Records that writers have added `count` rows to the copy's work. One step copies `perStep` of them.
    mutating func addDebt(_ count: Int, perStep: Int) { debtSteps = min(debtSteps + Double(count) / Double(perStep), Self.debtStepsMax) }

    /// Pays off one step's share of the debt, and decides whether writes are held back during this step. `backlog` counts the changed rows
    /// that wait, and is nil while other rows are copied for the first time.
    mutating func beginStep(backlog: Int?, at now: Instant) {
        if hasHoldRunOut, let backlog {
            stalledHoldCount = backlog < smallestBacklog ? 0 : stalledHoldCount + 1
            smallestBacklog = min(smallestBacklog, backlog)
            hasHoldRunOut = false
        }
        debtSteps = max(debtSteps - Self.writerSharePerStep, 0)
        holdsUntil = isDraining || debtSteps > Self.burstStepsMax && !isStalled ? holdsUntil ?? now + holdMax : nil
    }

    /// Releases the held writes, once they have waited for as long as they may.
    mutating func endHold() {
        if holdsUntil != nil { hasHoldRunOut = true }
        holdsUntil = nil
    }

    mutating func reset() { self = WriteThrottle(holdMax: holdMax) }
}
