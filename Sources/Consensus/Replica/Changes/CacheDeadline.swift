package import DecreePaxos

/// When clients have to empty their caches, because this node may have missed changes of a shard for too long (docs/internals/reads.md, "Staleness").
///
/// The deadline recurs while that lasts: the leader may still answer reads, which fill the caches again.
package struct CacheDeadline {
    private let ageMax: TimeSpan
    package private(set) var instant: Instant

    package init(ageMax: TimeSpan, at now: Instant) {
        self.ageMax = ageMax
        instant = now + ageMax
    }

    /// Clients have been told of all changes before this moment.
    package mutating func extend(from moment: Instant) { instant = max(instant, moment + ageMax) }

    /// Returns true if the caller has to invalidate all keys now.
    package mutating func expire(at now: Instant) -> Bool {
        guard now >= instant else { return false }
        extend(from: now)
        return true
    }
}
