package import DecreePaxos

/// The moment at which clients have to empty their caches, because this node may have missed a shard's changes for too long
/// (docs/internals/reads.md, "Staleness").
///
/// The deadline repeats for as long as the node stays out of date, since the leader may still answer reads, which fill the caches again.
package struct CacheDeadline {
    private let stalenessBound: TimeSpan
    package private(set) var instant: Instant

    package init(stalenessBound: TimeSpan, at now: Instant) {
        self.stalenessBound = stalenessBound
        instant = now + stalenessBound
    }

    /// Postpones the deadline, given that clients have been told of all changes before `moment`.
    package mutating func extend(from moment: Instant) { instant = max(instant, moment + stalenessBound) }

    /// Returns true if the deadline has passed, and then sets the next one. The caller has to invalidate all keys.
    package mutating func expire(at now: Instant) -> Bool {
        guard now >= instant else { return false }
        extend(from: now)
        return true
    }
}
