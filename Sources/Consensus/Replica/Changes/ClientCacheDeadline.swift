package import DecreePaxos

/// The moment at which Redis clients must be told to empty their client-side caches, because this node has been out of date for too long
/// and may have missed invalidations (docs/internals/reads.md, "Staleness").
///
/// The deadline repeats while the node stays out of date, since the leader may still answer the clients' reads and so refill their caches.
package struct ClientCacheDeadline {
    private let stalenessBound: TimeSpan
    package private(set) var dueAt: Instant

    package init(stalenessBound: TimeSpan, at now: Instant) {
        self.stalenessBound = stalenessBound
        dueAt = now + stalenessBound
    }

    /// Postpones the deadline, given that clients have been told of all changes before `moment`.
    package mutating func postpone(knownFreshAt moment: Instant) { dueAt = max(dueAt, moment + stalenessBound) }

    /// Returns true if the deadline has passed, and then sets the next one. The caller has to tell the clients to empty their caches.
    package mutating func rearmIfExpired(at now: Instant) -> Bool {
        guard now >= dueAt else { return false }
        postpone(knownFreshAt: now)
        return true
    }
}
