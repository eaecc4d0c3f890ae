import DecreePaxos

/// The callers that wait until a replica has handed its leadership over.
struct LeaderHandoverWaiters {
    private var waiters: [(completion: () -> Void, deadline: Instant)] = []

    var count: Int { waiters.count }
    var earliestDeadline: Instant { waiters.first?.deadline ?? .distantFuture }

    mutating func add(until deadline: Instant, completion: @escaping () -> Void) { waiters.append((completion, deadline)) }

    /// Removes and returns the oldest completion if its wait is over: the replica no longer leads, or the deadline has passed.
    mutating func takeDueCompletion(isLeader: Bool, at now: @autoclosure () -> Instant) -> (() -> Void)? {
        guard let first = waiters.first, !isLeader || now() >= first.deadline else { return nil }
        return waiters.removeFirst().completion
    }
}
