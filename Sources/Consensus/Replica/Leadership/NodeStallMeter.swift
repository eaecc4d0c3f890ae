package import DecreePaxos
import Synchronization

/// Adds up the time in which the node's process has not run at all, so that a node that is starved of processor time can hand its
/// leaderships over. A late timer alone does not show starvation, since the timer of a busy node is late too. A busy node should keep
/// leading, since its load would only move to the next leader. Thread-safe.
package final class NodeStallMeter: Sendable {
    /// Only a gap in the node's activity that is longer than this counts as a stall. It exceeds the interval of the node's periodic timer,
    /// so that an idle node does not seem stalled.
    private let stallThreshold: TimeSpan
    private let lastActiveAtNanoseconds = Atomic<Int64>(0)
    private let totalStallNanoseconds = Atomic<Int64>(0)

    package init(timerInterval: TimeSpan) { stallThreshold = timerInterval * 3 / 2 }

    package func recordActivity(at now: Instant) {
        // Skip the atomic write if the stored time is recent. This is a hot path: every replica gets here for every Paxos input.
        guard now.nanoseconds - lastActiveAtNanoseconds.load(ordering: .relaxed) > stallThreshold.nanoseconds / 16 else { return }
        let former = lastActiveAtNanoseconds.exchange(now.nanoseconds, ordering: .relaxed)
        if former != 0, now.nanoseconds - former > stallThreshold.nanoseconds {
            totalStallNanoseconds.add(now.nanoseconds - former, ordering: .relaxed)
        }
    }

    /// Returns how long the node's process has been stalled since the last call.
    package func takeTotalStallTime() -> TimeSpan { TimeSpan(nanoseconds: totalStallNanoseconds.exchange(0, ordering: .relaxed)) }
}
