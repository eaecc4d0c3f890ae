internal import Paxos

/// Keeps a leader's other writes out of the log while procedures run exclusively. It only helps them to get through: the conditions of their
/// effects are what makes them safe.
struct WriteHold {
    /// Procedures run back to back for this long. Then the waiting writes enter the log.
    private static let slice = TimeSpan.milliseconds(5)

    private let replica: Replica
    private let timeMax: TimeSpan
    /// The hold ends at this time at the latest. A script may hang, or wait for those of other shards.
    private(set) var deadline = Instant.distantFuture
    /// When the table had received all writes from before the hold.
    private var drainedAt: Instant?

    init(_ replica: Replica, timeMax: TimeSpan) {
        self.replica = replica
        self.timeMax = timeMax
    }

    /// Begins to hold writes back, or continues to. Returns whether a procedure can run now. `areEffectsApplied` concerns those of
    /// earlier procedures.
    mutating func acquire(areEffectsApplied: Bool, at now: Instant) -> Bool {
        if let drainedAt, now >= drainedAt + Self.slice {
            if replica.proposals.hasHeldProposals { release() } else { beginSlice(at: now) }
        }
        if !replica.proposals.isHeld {
            replica.proposals.hold()
            deadline = now + timeMax
        }
        if drainedAt == nil, areEffectsApplied, replica.isDrained { beginSlice(at: now) }
        return drainedAt != nil
    }

    /// Whether a procedure could run exclusively at once.
    func lasts(at now: Instant) -> Bool { drainedAt.map { now < $0 + Self.slice || !replica.proposals.hasHeldProposals } ?? false }

    private mutating func beginSlice(at now: Instant) {
        drainedAt = now
        deadline = now + timeMax
    }

    mutating func release() {
        guard replica.proposals.isHeld else { return }
        replica.proposals.release()
        drainedAt = nil
        deadline = .distantFuture
        replica.timing.requestIteration()
    }
}
