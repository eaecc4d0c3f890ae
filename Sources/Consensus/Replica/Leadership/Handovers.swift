import DecreePaxos

/// The callers that wait until a replica has handed its leadership over.
struct Handovers {
    private var waiting: [(completion: () -> Void, deadline: Instant)] = []

    var count: Int { waiting.count }
    var deadline: Instant { waiting.first?.deadline ?? .distantFuture }

    mutating func add(until deadline: Instant, completion: @escaping () -> Void) { waiting.append((completion, deadline)) }

    /// Removes and returns the oldest completion if its wait is over: the replica no longer leads, or the deadline has passed.
    mutating func takeFinished(isLeader: Bool, at now: @autoclosure () -> Instant) -> (() -> Void)? {
        guard let first = waiting.first, !isLeader || now() >= first.deadline else { return nil }
        return waiting.removeFirst().completion
    }
}
