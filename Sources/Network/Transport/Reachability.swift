import NIOCore

/// Whether datagrams reach a peer and come back, judged by probes and their echoes.
struct Reachability {
    /// How many of the most recent probes an echo may answer. An echo of an older probe is too stale to prove reachability.
    private static let recentProbesMax: UInt64 = 4

    private var lastProbeNumber: UInt64
    private(set) var lastEchoAt: NIODeadline?
    private(set) var isReachable = false

    /// The first number is random, so that echoes for an earlier process of this node do not count.
    init(firstNumber: UInt64) { lastProbeNumber = firstNumber }

    mutating func nextProbe() -> UInt64 {
        lastProbeNumber &+= 1
        return lastProbeNumber
    }

    /// Records the echo of a probe. Returns true if the peer has just become reachable.
    mutating func recordEcho(_ number: UInt64, at now: NIODeadline) -> Bool {
        guard lastProbeNumber &- number < Self.recentProbesMax else { return false }
        lastEchoAt = now
        defer { isReachable = true }
        return !isReachable
    }

    mutating func markUnreachable() { isReachable = false }

    /// Marks the peer unreachable if its last echo is older than `limit`. Returns true if that changed its state.
    mutating func markUnreachableIfSilent(at now: NIODeadline, after limit: TimeAmount) -> Bool {
        guard isReachable, let lastEchoAt, now - lastEchoAt > limit else { return false }
        isReachable = false
        return true
    }
}
