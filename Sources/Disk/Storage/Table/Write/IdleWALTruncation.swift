import DecreePaxos

/// Decides when a table has been idle for long enough to empty its write-ahead log. It counts time in intervals of the scrub.
struct IdleWALTruncation {
    private static let idleIntervalsMin: Int64 = 30
    private var lastSeenSlot = Slot.none
    private var idleIntervals: Int64 = 0
    var truncatedUpTo = Slot.none

    /// Records that `intervals` have passed since the last call.
    mutating func isDue(committedUpTo: Slot, after intervals: Int64) -> Bool {
        idleIntervals = committedUpTo == lastSeenSlot ? idleIntervals + intervals : 0
        lastSeenSlot = committedUpTo
        return idleIntervals >= Self.idleIntervalsMin && truncatedUpTo < committedUpTo
    }
}
