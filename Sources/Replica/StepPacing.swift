internal import Paxos

/// When a leader proposes the next step of the deferred commands. Other commands enter the log between two steps.
struct StepPacing {
    /// Over a long distance, the table would be idle most of the time between a step and the next.
    private static let farInFlightMax: Int = 3

    /// What the table has reported last. It does so on every replica.
    var isWanted: Bool = false
    private var ballot: Ballot?
    private var inFlightCount: Int = 0

    /// Call it while a step is wanted. Returns true if the caller has to propose one. With `mayOverlap` the quorum is far, and
    /// no proposal waits: steps must not pile up in the queue.
    mutating func takeStep(under ballot: Ballot, mayOverlap: Bool) -> Bool {
        if self.ballot != ballot { (self.ballot, inFlightCount) = (ballot, 0) }
        guard inFlightCount == 0 || inFlightCount < Self.farInFlightMax && mayOverlap else { return false }
        inFlightCount += 1
        return true
    }

    mutating func stepApplied() { inFlightCount = max(0, inFlightCount - 1) }
}
